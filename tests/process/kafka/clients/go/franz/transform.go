package main

import (
	"context"
	"fmt"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"
)

func transform(topic, output string) {
	session, err := kgo.NewGroupTransactSession(withCommonOptions(kgo.ConsumeTopics(topic),
		kgo.ConsumerGroup(output), kgo.InstanceID(output), kgo.TransactionalID(output), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.DefaultProduceTopic(output))...)
	check(err)
	ctx := context.Background()
	for number := 1; ; number++ {
		var copies []*kgo.Record
		for _, record := range session.PollRecords(ctx, 10).Records() {
			copies = append(copies, kgo.KeySliceRecord(record.Value, record.Value))
		}
		check(session.Begin())
		check(session.ProduceSync(ctx, copies...).FirstErr())
		committed, err := session.End(ctx, number%10 != 0)
		check(err)
		if committed {
			fmt.Println("committed")
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
