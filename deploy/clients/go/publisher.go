package main

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const confirmTimeout = 10 * time.Second

// publisher sends the events of one source, retrying each until the broker confirms it.
type publisher struct {
	url, source string
	role        string // The routing key suffix: "engine" or "gateway".

	mu         sync.Mutex // Allows one message in flight, so retries cannot reorder events.
	connection *amqp.Connection
	channel    *amqp.Channel
	confirmed  chan amqp.Confirmation
	returned   chan amqp.Return
	lost       chan *amqp.Error
}

// publish returns once the event is routed and confirmed. Use seat 0 for a table event.
func (p *publisher) publish(ctx context.Context, name, table string, seat int, data any) error {
	subject := table
	if seat != 0 {
		subject = fmt.Sprintf("%s/%d", table, seat)
	}
	id := newID()
	// Encode once, so that retries have the same id and time.
	body, err := json.Marshal(map[string]any{
		"specversion": "1.0",
		"id":          id,
		"source":      p.source,
		"type":        "seatwarden." + name + ".v1",
		"time":        time.Now().UTC().Format(time.RFC3339Nano),
		"subject":     subject,
		"data":        data,
	})
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for delay := 100 * time.Millisecond; ; delay = nextDelay(delay) {
		if err = p.try(ctx, table, id, body); err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		fmt.Printf("retrying %s: %v\n", name, err)
		time.Sleep(delay)
	}
}

func (p *publisher) try(ctx context.Context, table, id string, body []byte) error {
	if err := p.connect(); err != nil {
		return err
	}
	key := fmt.Sprintf("%d.%s", slotOf(table), p.role)
	err := p.channel.PublishWithContext(ctx, "seatwarden.events", key, true, false, amqp.Publishing{
		ContentType:  "application/cloudevents+json",
		DeliveryMode: amqp.Persistent,
		MessageId:    id,
		Body:         body,
	})
	if err != nil {
		return err
	}
	select {
	case confirmation, isOpen := <-p.confirmed:
		if !isOpen {
			return fmt.Errorf("channel closed")
		}
		if !confirmation.Ack {
			return fmt.Errorf("rejected by the broker: is a queue full?")
		}
	case <-p.lost:
		return fmt.Errorf("connection lost")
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
	connection, err := amqp.DialConfig(p.url, amqp.Config{Heartbeat: 5 * time.Second})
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
	p.lost = connection.NotifyClose(make(chan *amqp.Error, 1))
	p.confirmed = channel.NotifyPublish(make(chan amqp.Confirmation, 1))
	p.returned = channel.NotifyReturn(make(chan amqp.Return, 1))
	return nil
}

func nextDelay(delay time.Duration) time.Duration {
	if delay *= 2; delay > 2*time.Second {
		return 2 * time.Second
	}
	return delay
}
