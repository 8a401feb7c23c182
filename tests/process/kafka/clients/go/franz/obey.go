package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func sendTogether(client *kgo.Client, topic string, descriptions []string) (acknowledged []string, err error) {
	for _, description := range descriptions {
		parts := strings.Split(description+":1", ":")
		name := parts[0]
		size, err := strconv.Atoi(parts[1])
		check(err)
		record := &kgo.Record{Topic: topic, Value: make([]byte, size)}
		rand.Read(record.Value)
		if !strings.HasPrefix(name, "keyless") {
			record.Key = []byte(name)
		}
		if strings.HasPrefix(name, "old") {
			record.Timestamp = time.UnixMilli(1)
		}
		// The client calls these functions one at a time.
		client.Produce(context.Background(), record, func(_ *kgo.Record, err error) {
			if err != nil {
				log.Printf("%s: %v", name, err)
			} else {
				acknowledged = append(acknowledged, name)
			}
		})
	}
	err = client.Flush(context.Background())
	return acknowledged, err
}

func obey() {
	client := connect()
	defer client.Close()
	ctx := context.Background()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var acknowledged []string
		var err error
		switch words := strings.Fields(lines.Text()); words[0] {
		case "init":
			_, _, err = client.ProducerID(ctx)
		case "begin":
			err = client.BeginTransaction()
		case "commit":
			err = client.EndTransaction(ctx, kgo.TryCommit)
		case "abort":
			err = client.EndTransaction(ctx, kgo.TryAbort)
		case "send":
			acknowledged, err = sendTogether(client, words[1], words[2:])
		default:
			log.Fatalf("unknown step %s", words[0])
		}
		if err != nil {
			fmt.Println("error", err)
		} else {
			fmt.Println("ok", strings.Join(acknowledged, " "))
		}
	}
}
