package main

import (
	"context"
	"errors"
	"log"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// client identifies an engine or a gateway.
type client struct {
	url, user string
	role      string // "engine" or "gateway".
	source    string // New for each process.
}

func newClient(url, role, name string) (client, error) {
	uri, err := amqp.ParseURI(url)
	if err != nil { // The parser's message could contain the password.
		return client{}, errors.New("the URL must have the form amqp://user:password@host/vhost")
	}
	source := "/" + role + "s/" + name + "@" + newID()[:12]
	return client{url, uri.Username, role, source}, nil
}

func (c client) dial() (*amqp.Connection, error) {
	return amqp.DialConfig(c.url, amqp.Config{Heartbeat: 5 * time.Second})
}

// hasStarted is set once the credentials have worked. A node with a full disk refuses those too.
var hasStarted atomic.Bool

// isDenied reports an authentication or permission error at start-up, which a retry cannot fix.
func isDenied(err error) bool {
	var cause *amqp.Error
	return !hasStarted.Load() && errors.As(err, &cause) && cause.Code == amqp.AccessRefused
}

// retry repeats an operation until it succeeds, is denied, or ctx is cancelled.
func retry(ctx context.Context, name string, operation func() error) error {
	for {
		err := operation()
		if err == nil || isDenied(err) {
			return err
		}
		log.Printf("retrying %s: %v", name, err)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(500 * time.Millisecond):
		}
	}
}
