// Command login is the franz-go driver for test/conformance/login-suite.ts. Its argument is the broker address.
package main

import (
	"context"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"millrace.invalid/test/conformance/go/lines"
)

var client *kgo.Client

func main() {
	lines.Serve(lines.Commands{"open": open, "send": send, "close": closeClient}, nil, nil)
}

func mechanismOf(args lines.Args) sasl.Mechanism {
	switch args.Mechanism {
	case "PLAIN":
		return plain.Auth{User: args.Name, Pass: args.Secret}.AsMechanism()
	case "SCRAM-SHA-256":
		return scram.Auth{User: args.Name, Pass: args.Secret}.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		return scram.Auth{User: args.Name, Pass: args.Secret}.AsSha512Mechanism()
	}
	return oauth.Auth{Token: args.Secret}.AsMechanism()
}

func open(args lines.Args) (result any, err error) {
	client, err = kgo.NewClient(kgo.SeedBrokers(os.Args[1]), kgo.SASL(mechanismOf(args)), kgo.AllowAutoTopicCreation())
	return nil, err
}

// The ping reports a failed login, which producing would retry.
func send(args lines.Args) (any, error) {
	if err := client.Ping(context.Background()); err != nil {
		return nil, err
	}
	return nil, client.ProduceSync(context.Background(), &kgo.Record{Topic: args.Topic, Value: []byte("value")}).FirstErr()
}

func closeClient(lines.Args) (any, error) {
	client.Close()
	return nil, nil
}
