package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// output holds the fields of the service's messages that this example uses.
type output struct {
	Type string `json:"type"`
	Data struct {
		TurnID string `json:"turn_id"`
		Action string `json:"action"`
		Rule   string `json:"rule"`
		Code   string `json:"code"`
		Detail string `json:"detail"`
	} `json:"data"`
}

// subscribe declares and consumes the process's own queue, which may have expired since last time.
func (c client) subscribe(connection *amqp.Connection) (<-chan amqp.Delivery, error) {
	channel, err := connection.Channel()
	if err != nil {
		return nil, err
	}
	queue := queueName(c.role, c.source)
	properties := amqp.Table{"x-queue-type": "quorum", "x-expires": 300_000}
	if _, err := channel.QueueDeclare(queue, true, false, false, false, properties); err != nil {
		return nil, err
	}
	key := bindingKey(c.role, c.source)
	if err := channel.QueueBind(queue, key, "seatwarden.decisions", false, nil); err != nil {
		return nil, err
	}
	if err := channel.Qos(100, 0, false); err != nil {
		return nil, err
	}
	// A lost node keeps its consumers until it times out, so the newest one must outrank them.
	arguments := amqp.Table{"x-priority": time.Now().UnixMilli()}
	return channel.Consume(queue, "", false, false, false, false, arguments)
}

// consume handles outputs until the connection fails. It calls ready once it has subscribed.
func (c client) consume(ctx context.Context, handle func(output), ready func()) error {
	connection, err := c.dial()
	if err != nil {
		return err
	}
	defer connection.Close()
	deliveries, err := c.subscribe(connection)
	if err != nil {
		return err
	}
	ready()
	for {
		select {
		case <-ctx.Done():
			return nil
		case delivery, isOpen := <-deliveries:
			if !isOpen {
				return fmt.Errorf("connection lost")
			}
			var received output
			if err := json.Unmarshal(delivery.Body, &received); err != nil {
				log.Println("discarding a malformed message:", err)
			} else {
				if received.Type == "seatwarden.event.refused.v1" {
					log.Printf("event refused (%s): %s", received.Data.Code, received.Data.Detail)
				}
				handle(received)
			}
			if err := delivery.Ack(false); err != nil {
				return err
			}
		}
	}
}
