package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"strings"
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

// subscribe consumes the client's own queue, and creates it if it is missing.
func (c client) subscribe(connection *amqp.Connection) (<-chan amqp.Delivery, error) {
	queue := queueName(c.role, c.source)
	deliveries, err := openConsumer(connection, queue)
	if err == nil || !strings.Contains(err.Error(), "NOT_FOUND - no queue") {
		return deliveries, err
	}
	if err := c.declare(connection, queue); err != nil {
		return nil, fmt.Errorf("run `seatwarden topology add-%s %s`: %w", c.role, c.source, err)
	}
	return openConsumer(connection, queue)
}

func openConsumer(connection *amqp.Connection, queue string) (<-chan amqp.Delivery, error) {
	channel, err := connection.Channel()
	if err != nil {
		return nil, err
	}
	if err := channel.Qos(100, 0, false); err != nil {
		return nil, err
	}
	// A lost node keeps its consumers until it times out, so the newest one must outrank them.
	arguments := amqp.Table{"x-priority": time.Now().UnixMilli()}
	return channel.Consume(queue, "", false, false, false, false, arguments)
}

func (c client) declare(connection *amqp.Connection, queue string) error {
	const exchange = "seatwarden.decisions"
	channel, err := connection.Channel()
	if err != nil {
		return err
	}
	defer channel.Close()
	// Without the exchange, the queue would be left without bindings.
	err = channel.ExchangeDeclarePassive(exchange, "topic", true, false, false, false, nil)
	if err != nil {
		return err
	}
	arguments := amqp.Table{"x-queue-type": "quorum"}
	if _, err := channel.QueueDeclare(queue, true, false, false, false, arguments); err != nil {
		return err
	}
	for _, key := range bindingKeys(c.role, c.source) {
		if err := channel.QueueBind(queue, key, exchange, false, nil); err != nil {
			return err
		}
	}
	return nil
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
