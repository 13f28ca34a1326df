// Command login is the franz-go driver for test/conformance/login-suite.ts. Its argument is the broker address.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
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

func tlsOf(args lines.Args) (*tls.Config, error) {
	authority, err := os.ReadFile(args.CA)
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(authority)
	if err != nil || args.Identity == "" {
		return config, err
	}
	identity, err := tls.LoadX509KeyPair(args.Identity, args.Identity)
	config.Certificates = []tls.Certificate{identity}
	return config, err
}

func open(args lines.Args) (result any, err error) {
	options := []kgo.Opt{kgo.SeedBrokers(os.Args[1]), kgo.AllowAutoTopicCreation()}
	if args.Mechanism != "" {
		options = append(options, kgo.SASL(mechanismOf(args)))
	}
	if args.CA != "" {
		config, err := tlsOf(args)
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.DialTLSConfig(config))
	}
	client, err = kgo.NewClient(options...)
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
