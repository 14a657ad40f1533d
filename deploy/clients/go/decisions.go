package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// decision holds the fields of decision.made that this example uses.
type decision struct {
	TableID string `json:"table_id"`
	Seat    int    `json:"seat"`
	HandID  string `json:"hand_id"`
	TurnID  string `json:"turn_id"`
	Action  string `json:"action"`
	Rule    string `json:"rule"`
}

// readDecisions applies decisions until ctx is cancelled, reconnecting after errors. It calls ready
// each time it has subscribed.
func readDecisions(
	ctx context.Context, url, queue string, apply func(decision) error, ready func(),
) {
	for ctx.Err() == nil {
		if err := consume(ctx, url, queue, apply, ready); err != nil && ctx.Err() == nil {
			fmt.Println("reconnecting the consumer:", err)
			time.Sleep(time.Second)
		}
	}
}

func consume(
	ctx context.Context, url, queue string, apply func(decision) error, ready func(),
) error {
	connection, err := amqp.DialConfig(url, amqp.Config{Heartbeat: 5 * time.Second})
	if err != nil {
		return err
	}
	defer connection.Close()
	channel, err := connection.Channel()
	if err != nil {
		return err
	}
	// The broker deletes this queue after 30 s without a consumer. A real engine uses a fixed name
	// and no expiry. If the operator provides the queue, skip QueueDeclare and QueueBind.
	arguments := amqp.Table{"x-expires": int32(30000)}
	if _, err := channel.QueueDeclare(queue, true, false, false, false, arguments); err != nil {
		return err
	}
	err = channel.QueueBind(queue, "decision.made.#", "seatwarden.decisions", false, nil)
	if err != nil {
		return err
	}
	if err := channel.Qos(100, 0, false); err != nil {
		return err
	}
	deliveries, err := channel.Consume(queue, "", false, false, false, false, nil)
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
			var event struct {
				Data decision `json:"data"`
			}
			if err := json.Unmarshal(delivery.Body, &event); err != nil {
				fmt.Println("discarding a malformed message:", err)
			} else if err := apply(event.Data); err != nil {
				return err // The broker redelivers unacknowledged messages.
			}
			if err := delivery.Ack(false); err != nil {
				return err
			}
		}
	}
}
