// The driver for sarama. ../../README.md describes its interface.
package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

func main() {
	sarama.Logger = log.Default()
	addresses := strings.Split(os.Args[2], ",")
	if os.Args[1] == "produce" {
		produce(addresses, os.Args[3])
	} else {
		consume(addresses, os.Args[3], os.Args[4])
	}
}

func produce(addresses []string, topic string) {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	producer, err := sarama.NewAsyncProducer(addresses, config)
	if err != nil {
		log.Fatal(err)
	}
	var reporters sync.WaitGroup
	reporters.Go(func() {
		for message := range producer.Successes() {
			fmt.Println("ack", message.Partition, message.Offset, message.Value)
		}
	})
	reporters.Go(func() {
		for failure := range producer.Errors() {
			log.Printf("%v: %v", failure.Msg.Value, failure.Err)
		}
	})
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		value := sarama.StringEncoder(lines.Text())
		producer.Input() <- &sarama.ProducerMessage{Topic: topic, Key: value, Value: value}
	}
	producer.AsyncClose()
	reporters.Wait()
}

type printer struct{}

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		fmt.Println("record", message.Partition, message.Offset, string(message.Value))
		session.MarkMessage(message, "")
	}
	return nil
}

func consume(addresses []string, topic, groupID string) {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	if slices.Contains(os.Args[5:], "isolation.level=read_committed") {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	group, err := sarama.NewConsumerGroup(addresses, groupID, config)
	if err != nil {
		log.Fatal(err)
	}
	running, stop := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	// Consume returns after each session, and the application has to call it again.
	for running.Err() == nil {
		if err := group.Consume(running, []string{topic}, printer{}); err != nil {
			log.Print(err)
			time.Sleep(config.Consumer.Retry.Backoff)
		}
	}
	if err := group.Close(); err != nil {
		log.Fatal(err)
	}
}
