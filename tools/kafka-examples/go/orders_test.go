package orders

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// startBroker gives the test an empty broker, and returns its Kafka address. mortarmqd must be on PATH.
func startBroker(t *testing.T) string {
	t.Helper()
	broker := exec.Command("mortarmqd", "--test")
	broker.Stderr = t.Output()
	output, err := broker.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := broker.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		broker.Process.Signal(os.Interrupt)
		if err := broker.Wait(); err != nil {
			t.Errorf("mortarmqd: %v", err)
		}
	})
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if address, found := strings.CutPrefix(lines.Text(), "KAFKA_BOOTSTRAP_SERVERS="); found {
			return address
		}
	}
	t.Fatal("mortarmqd did not start")
	return ""
}

func TestOrderArrives(t *testing.T) {
	client, err := kgo.NewClient(kgo.SeedBrokers(startBroker(t)), kgo.AllowAutoTopicCreation(),
		kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("apples")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	fetches := client.PollFetches(ctx)
	if records := fetches.Records(); len(records) != 1 || string(records[0].Value) != "apples" {
		t.Fatalf("received %v, error %v", records, fetches.Err())
	}
}
