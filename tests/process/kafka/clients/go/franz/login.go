package main

import (
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// login returns the options for SASL over TLS, if the environment asks for it.
func login() []kgo.Opt {
	auth := scram.Auth{User: os.Getenv("SASL_USER"), Pass: os.Getenv("SASL_PASSWORD")}
	switch os.Getenv("SASL_MECHANISM") {
	case "PLAIN":
		return []kgo.Opt{kgo.DialTLS(), kgo.SASL(plain.Auth{User: auth.User, Pass: auth.Pass}.AsMechanism())}
	case "SCRAM-SHA-256":
		return []kgo.Opt{kgo.DialTLS(), kgo.SASL(auth.AsSha256Mechanism())}
	case "SCRAM-SHA-512":
		return []kgo.Opt{kgo.DialTLS(), kgo.SASL(auth.AsSha512Mechanism())}
	}
	return nil
}
