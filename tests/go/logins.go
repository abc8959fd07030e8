package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// login is the class Login of tests/e2e/harness/logins.py.
type login struct {
	Name, Address, Protocol, Mechanism, User, Secret, Authority, Certificate string
}

// logins takes a topic, a pause and a JSON file of logins. With each login it produces a record before and after the
// pause, and reads the second one. It prints each name with "served" or "refused".
func logins(ctx context.Context, e *env) error {
	var all []login
	pause, pauseErr := time.ParseDuration(e.arguments[1])
	text, fileErr := os.ReadFile(e.arguments[2])
	if err := errors.Join(pauseErr, fileErr, json.Unmarshal(text, &all)); err != nil {
		return err
	}
	var running sync.WaitGroup
	for _, one := range all {
		running.Go(func() {
			var untrusted *tls.CertificateVerificationError
			switch err := one.attempt(ctx, e.arguments[0], pause); {
			case err == nil:
				fmt.Println(one.Name, "served")
			case errors.Is(err, kerr.SaslAuthenticationFailed), errors.As(err, &untrusted),
				// franz-go ends the exchange at the error challenge of OAUTHBEARER.
				strings.Contains(err.Error(), "unexpected data in oauth response"):
				fmt.Println(one.Name, "refused")
			default:
				fmt.Println(one.Name, err)
			}
		})
	}
	running.Wait()
	return nil
}

func (l login) attempt(ctx context.Context, topic string, pause time.Duration) error {
	options, err := l.options()
	if err != nil {
		return err
	}
	client := (&env{seed: l.Address}).client(append(options, kgo.ClientID(l.Name))...)
	defer client.Close()
	if err := client.Ping(ctx); err != nil {
		return err
	}
	var record *kgo.Record
	for _, wait := range []time.Duration{0, pause} {
		time.Sleep(wait)
		if record, err = client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(l.Name)}).First(); err != nil {
			return err
		}
	}
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(record.Offset)}})
	fetches := client.PollRecords(ctx, 1)
	if err := fetches.Err(); err != nil {
		return err
	}
	return same("the record", string(fetches.Records()[0].Value), l.Name)
}

func (l login) options() (options []kgo.Opt, err error) {
	switch l.Mechanism {
	case "PLAIN":
		options = append(options, kgo.SASL(plain.Auth{User: l.User, Pass: l.Secret}.AsMechanism()))
	case "SCRAM-SHA-256":
		options = append(options, kgo.SASL(scram.Auth{User: l.User, Pass: l.Secret}.AsSha256Mechanism()))
	case "SCRAM-SHA-512":
		options = append(options, kgo.SASL(scram.Auth{User: l.User, Pass: l.Secret}.AsSha512Mechanism()))
	case "OAUTHBEARER":
		options = append(options, kgo.SASL(oauth.Auth{Token: l.Secret}.AsMechanism()))
	}
	if !strings.HasSuffix(l.Protocol, "SSL") {
		return options, nil
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	authority, err := os.ReadFile(l.Authority + "/ca.crt")
	config.RootCAs.AppendCertsFromPEM(authority)
	if err == nil && l.Certificate != "" {
		config.Certificates = make([]tls.Certificate, 1)
		config.Certificates[0], err = tls.LoadX509KeyPair(l.Certificate+".crt", l.Certificate+".key")
	}
	return append(options, kgo.DialTLSConfig(config)), err
}
