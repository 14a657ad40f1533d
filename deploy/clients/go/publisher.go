package main

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const patience = 10 * time.Second

// publisher publishes the events of one source: confirmed, in the order of the calls, and again
// with the same bytes when the connection was lost meanwhile.
type publisher struct {
	url, source string
	key         string // what follows the slot in routing keys: a broker may let a user have one only

	one        sync.Mutex // one message is on its way at a time: so their order is kept
	connection *amqp.Connection
	channel    *amqp.Channel
	confirmed  chan amqp.Confirmation
	returned   chan amqp.Return
	lost       chan *amqp.Error
}

// say publishes an event and returns when a queue of the service has it. Without a seat (0) the
// event is about the whole table.
func (p *publisher) say(ctx context.Context, name, table string, seat int, data any) error {
	subject := table
	if seat != 0 {
		subject = fmt.Sprintf("%s/%d", table, seat)
	}
	id := newID()
	// Made once: what is published again has the same id, time and bytes.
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
	p.one.Lock()
	defer p.one.Unlock()
	for pause := 100 * time.Millisecond; ; pause = longer(pause) {
		if err = p.try(ctx, table, id, body); err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		fmt.Printf("%s is tried again: %v\n", name, err)
		time.Sleep(pause)
	}
}

func (p *publisher) try(ctx context.Context, table, id string, body []byte) error {
	if err := p.connect(); err != nil {
		return err
	}
	key := fmt.Sprintf("%d.%s", slotOf(table), p.key)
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
			return fmt.Errorf("the channel is closed")
		}
		if !confirmation.Ack {
			return fmt.Errorf("a queue is full")
		}
	case <-p.lost:
		return fmt.Errorf("the connection is lost")
	case <-time.After(patience):
		p.connection.Close() // whatever became of it, it is published again on another one
		return fmt.Errorf("the broker does not answer")
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case back := <-p.returned: // it comes before the confirm
		return fmt.Errorf("no queue takes it (%s): is the service there?", back.ReplyText)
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

func longer(pause time.Duration) time.Duration {
	if pause *= 2; pause > 2*time.Second {
		return 2 * time.Second
	}
	return pause
}
