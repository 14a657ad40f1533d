package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const confirmTimeout = 10 * time.Second

// publisher sends the events of one source, retrying each until the broker confirms it.
type publisher struct {
	client

	mu         sync.Mutex // Allows one message in flight, so retries cannot reorder events.
	connection *amqp.Connection
	channel    *amqp.Channel
	confirmed  chan amqp.Confirmation
	returned   chan amqp.Return
	lost       chan *amqp.Error
}

// event is an input. Its subject is "<table>/<seat>", "<table>", or empty for a whole gateway.
type event struct {
	name, subject string
	time          time.Time
	data          map[string]any
}

// publish returns once the event is routed and confirmed, or the broker has denied access.
func (p *publisher) publish(ctx context.Context, e event) error {
	key, message, err := p.encode(e) // Encode once, so that retries have the same id.
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return retry(ctx, e.name, func() error { return p.send(ctx, key, message) })
}

// heartbeat makes a single attempt, because a delayed heartbeat could hide a crash. It returns
// only errors that the next heartbeat would also have.
func (p *publisher) heartbeat(ctx context.Context, key string) error {
	data := map[string]any{"ttl_seconds": 2.5}
	_, message, err := p.encode(event{"gateway.heartbeat", "", time.Now(), data})
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err = p.send(ctx, key, message); err != nil && !isDenied(err) {
		log.Println("skipping a heartbeat:", err)
		return nil
	}
	return err
}

func (p *publisher) encode(e event) (key string, message amqp.Publishing, err error) {
	message = amqp.Publishing{
		ContentType:  "application/cloudevents+json",
		DeliveryMode: amqp.Persistent,
		MessageId:    newID(),
	}
	envelope := map[string]any{
		"specversion": "1.0",
		"id":          message.MessageId,
		"source":      p.source,
		"type":        "seatwarden." + e.name + ".v1",
		"time":        e.time.UTC().Format(time.RFC3339Nano),
		"data":        e.data,
	}
	key = "all"
	if e.subject != "" {
		table, _, _ := strings.Cut(e.subject, "/")
		key = fmt.Sprint(slotOf(table))
		envelope["subject"] = e.subject
	}
	message.Body, err = json.Marshal(envelope)
	return key, message, err
}

func (p *publisher) send(ctx context.Context, key string, message amqp.Publishing) error {
	if err := p.connect(); err != nil {
		return err
	}
	message.UserId = p.user
	err := p.channel.PublishWithContext(ctx, "seatwarden.events."+p.role, key, true, false, message)
	if err != nil {
		return err
	}
	select {
	case confirmation, isOpen := <-p.confirmed:
		if !isOpen {
			if cause := <-p.lost; cause != nil {
				return cause
			}
			return amqp.ErrClosed
		}
		if !confirmation.Ack {
			return fmt.Errorf("rejected by the broker: is a queue full?")
		}
	case <-time.After(confirmTimeout):
		p.connection.Close() // Retry on a new connection.
		return fmt.Errorf("timed out waiting for a confirm")
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case returned := <-p.returned: // A return always precedes the confirm.
		return fmt.Errorf("unroutable (%s): has the service been started?", returned.ReplyText)
	default:
		return nil
	}
}

func (p *publisher) connect() error {
	if p.connection != nil && !p.connection.IsClosed() && !p.channel.IsClosed() {
		return nil
	}
	if p.connection != nil {
		p.connection.Close()
	}
	connection, err := p.dial()
	if err != nil {
		return err
	}
	channel, err := connection.Channel()
	if err == nil {
		err = channel.Confirm(false)
	}
	if err != nil {
		connection.Close()
		return err
	}
	p.connection, p.channel = connection, channel
	p.lost = channel.NotifyClose(make(chan *amqp.Error, 1))
	p.confirmed = channel.NotifyPublish(make(chan amqp.Confirmation, 1))
	p.returned = channel.NotifyReturn(make(chan amqp.Return, 1))
	return nil
}
