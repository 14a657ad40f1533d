package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// decision is the data of a decision.made, as far as this backend needs it.
type decision struct {
	TableID string `json:"table_id"`
	Seat    int    `json:"seat"`
	HandID  string `json:"hand_id"`
	TurnID  string `json:"turn_id"`
	Action  string `json:"action"`
	Rule    string `json:"rule"`
}

// readDecisions has each decision played until ctx ends, on one connection after another. It says
// ready when the queue is read for the first time.
func readDecisions(
	ctx context.Context, url, queue string, play func(decision) error, ready func(),
) {
	for ctx.Err() == nil {
		if err := readOn(ctx, url, queue, play, ready); err != nil && ctx.Err() == nil {
			fmt.Println("decisions are read again soon:", err)
			time.Sleep(time.Second)
		}
	}
}

func readOn(
	ctx context.Context, url, queue string, play func(decision) error, ready func(),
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
	// Where the operator makes the queue: QueueDeclarePassive, and no QueueBind.
	if _, err := channel.QueueDeclare(queue, true, false, false, false, nil); err != nil {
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
				return fmt.Errorf("the connection is lost")
			}
			var event struct {
				Data decision `json:"data"`
			}
			if err := json.Unmarshal(delivery.Body, &event); err != nil {
				fmt.Println("not a decision:", err)
			} else if err := play(event.Data); err != nil {
				return err // not acknowledged: it comes again
			}
			if err := delivery.Ack(false); err != nil {
				return err
			}
		}
	}
}
