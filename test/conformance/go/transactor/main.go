// Command transactor is the franz-go driver for test/support/transactions/transactors.mjs.
package main

import (
	"context"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"millrace.invalid/test/conformance/go/lines"
)

const wait = 20 * time.Second

var (
	admin           = kadm.NewClient(client())
	producer        *kgo.Client
	reader          *kgo.Client
	transactionalID string
)

func main() {
	lines.Serve(lines.Commands{
		"init":       action(initialize),
		"begin":      action(func(context.Context, lines.Args) error { return producer.BeginTransaction() }),
		"commit":     action(func(ctx context.Context, _ lines.Args) error { return producer.EndTransaction(ctx, kgo.TryCommit) }),
		"abort":      action(abort),
		"send":       action(send),
		"sendOffset": action(sendOffset),
		"committed":  committed,
		"assign":     action(assign),
		"poll":       poll,
	}, nil, nil)
}

// action makes a command without a result, with a time limit.
func action(run func(context.Context, lines.Args) error) func(lines.Args) (any, error) {
	return func(args lines.Args) (any, error) {
		ctx, cancel := context.WithTimeout(context.Background(), wait)
		defer cancel()
		return nil, run(ctx, args)
	}
}

func client(more ...kgo.Opt) *kgo.Client {
	options := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(200 * time.Millisecond),
		kgo.FetchMaxWait(500 * time.Millisecond),
	}
	made, err := kgo.NewClient(append(options, more...)...)
	if err != nil {
		panic(err)
	}
	return made
}

func initialize(ctx context.Context, args lines.Args) error {
	if producer != nil {
		producer.Close()
	}
	transactionalID = args.ID
	// The default, snappy, removes the padding that makes the segments of the compacted topic fill.
	uncompressed := kgo.ProducerBatchCompression(kgo.NoCompression())
	producer = client(kgo.TransactionalID(args.ID), uncompressed, kgo.TransactionTimeout(time.Duration(args.TimeoutMs)*time.Millisecond))
	_, _, err := producer.ProducerID(ctx)
	return err
}

func abort(ctx context.Context, _ lines.Args) error {
	if err := producer.AbortBufferedRecords(ctx); err != nil {
		return err
	}
	return producer.EndTransaction(ctx, kgo.TryAbort)
}

func send(ctx context.Context, args lines.Args) error {
	var records []*kgo.Record
	for _, each := range args.Writes {
		record := kgo.Record{Topic: each.Topic, Partition: each.Partition, Key: lines.Data(each.Key), Value: lines.Data(each.Value)}
		records = append(records, &record)
	}
	return producer.ProduceSync(ctx, records...).FirstErr()
}

// sendOffset builds its own request, because franz-go commits in a transaction only what a group member has polled.
func sendOffset(ctx context.Context, args lines.Args) error {
	id, epoch, err := producer.ProducerID(ctx)
	if err != nil {
		return err
	}
	partition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	partition.Offset = args.Offset
	request := kmsg.NewPtrTxnOffsetCommitRequest()
	request.TransactionalID, request.Group, request.ProducerID, request.ProducerEpoch = transactionalID, args.Group, id, epoch
	request.Topics = []kmsg.TxnOffsetCommitRequestTopic{
		{Topic: args.Topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{partition}},
	}
	for {
		response, err := request.RequestWith(ctx, producer)
		if err != nil {
			return err
		}
		if err = kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode); !kerr.IsRetriable(err) {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func committed(args lines.Args) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	for {
		offsets, err := admin.FetchOffsets(kadm.RequireStable(ctx), args.Group)
		if err == nil {
			err = offsets.Error()
		}
		if kerr.IsRetriable(err) {
			time.Sleep(50 * time.Millisecond)
		} else if err != nil {
			// After a failed dial, this request keeps going to the cached coordinator.
			admin.Close()
			admin = kadm.NewClient(client())
			return nil, err
		} else if found, ok := offsets.Lookup(args.Topic, 0); ok {
			return found.At, nil
		} else {
			return -1, nil
		}
	}
}

func assign(_ context.Context, args lines.Args) error {
	if reader != nil {
		reader.Close()
	}
	level := kgo.ReadUncommitted()
	if args.Isolation == "read_committed" {
		level = kgo.ReadCommitted()
	}
	reader = client(kgo.ConsumeTopics(args.Topic), kgo.FetchIsolationLevel(level))
	return nil
}

func poll(lines.Args) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer cancel()
	records := []map[string]any{}
	reader.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
		records = append(records, map[string]any{"partition": record.Partition, "offset": record.Offset, "value": lines.Text(record.Value)})
	})
	return records, nil
}
