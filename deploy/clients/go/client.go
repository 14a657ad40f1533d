package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	brokerTimeout = 5 * time.Second
	retryDelay    = 500 * time.Millisecond
	outputs       = "seatwarden.decisions"
	replies       = "amq.rabbitmq.reply-to"
)

type fields = map[string]any

// event is an input. Its subject is "<table>/<seat>", "<table>", or empty for a whole gateway.
type event struct {
	name, subject string
	data          fields
	time          time.Time // When it happened. The zero value means the current time.
}

// client is what engines and gateways share: two connections, and one ordered queue of events.
type client struct {
	role, source string
	link         atomic.Pointer[link] // The publishing connection, or nil.
	wasBound     atomic.Bool
	startup      context.Context // Done after the first attempt at a heartbeat, or any failure but a denial.
	endStartup   func()

	mu       sync.Mutex
	lastJob  chan struct{}
	lastTime time.Time
}

type link struct {
	socket   net.Conn
	user     string
	channel  *amqp.Channel
	confirms chan amqp.Confirmation
	returns  chan amqp.Return
	closed   chan *amqp.Error
	mu       sync.Mutex // Allows one message in flight.
}

func newClient(role, name string) *client {
	source := "/" + role + "s/" + name + "@" + newID()[:12] // Duty 10.
	c := &client{role: role, source: source, lastJob: make(chan struct{})}
	c.startup, c.endStartup = context.WithCancel(context.Background())
	close(c.lastJob)
	return c
}

// run stays connected to one of the comma-separated URLs, and passes on every output (duty 19).
func (c *client) run(urls string, handle func(output)) {
	nodes := strings.Split(urls, ",")
	for attempt := 0; ; attempt++ {
		err := c.serve(nodes[attempt%len(nodes)], handle)
		if !isDenial(err) {
			c.endStartup()
		} else if attempt == len(nodes)-1 && c.startup.Err() == nil {
			log.Fatal(err) // Every node has refused the first attempt.
		}
		log.Printf("%s is reconnecting: %v", c.source, err)
		time.Sleep(retryDelay)
	}
}

// isDenial reports whether the broker refused the login or a permission. A refused virtual host does
// not count, because it may just be stopped, or have reached its connection limit.
func isDenial(err error) bool {
	var cause *amqp.Error
	return errors.As(err, &cause) && cause.Code == amqp.AccessRefused && cause != amqp.ErrVhost
}

// serve publishes and consumes on one node, until the publishing connection fails.
func (c *client) serve(url string, handle func(output)) error {
	// When publishing fails, close the consumer's connection too, so that both move to the next node.
	// Only a missing confirm reveals a node that is isolated from its cluster (duty 19).
	node, leave := context.WithCancel(context.Background())
	defer leave()
	l := &link{}
	answers, err := l.connect(node, url, l.open)
	if err != nil {
		return err
	}
	attempted := make(chan error, 1)
	// Until the queue has been bound once, wait for an attempt to bind it. Otherwise the outputs for
	// the first events would be lost (duty 1).
	mustWait := !c.wasBound.Load()
	go c.consume(node, url, handle, attempted)
	if mustWait {
		if err := <-attempted; isDenial(err) && c.startup.Err() == nil {
			return err
		} else if err != nil {
			c.endStartup()
		}
	}
	c.link.Store(l)
	defer c.link.Store(nil)
	for answer := range answers {
		receive(answer, handle)
	}
	return errors.New("the connection was lost")
}

// consume reads the process's queue on a second connection, because RabbitMQ closes a connection that
// tries to consume a queue without a leader (duty 1).
func (c *client) consume(node context.Context, url string, handle func(output), attempted chan error) {
	for ; node.Err() == nil; time.Sleep(retryDelay) {
		attempt, disconnect := context.WithCancel(node)
		deliveries, err := new(link).connect(attempt, url, c.subscribe)
		if len(attempted) == 0 {
			attempted <- err
		}
		if err == nil {
			for delivery := range deliveries {
				delivery.Ack(false) // If this fails, the channel closes and the loop ends.
				receive(delivery, handle)
			}
			err = errors.New("the connection was lost, or the queue was deleted")
		}
		disconnect()
		log.Printf("%s receives no outputs: %v", c.source, err)
	}
}

// connect opens a connection that lasts until ctx is done, and returns what setUp consumes on it.
func (l *link) connect(
	ctx context.Context, url string, setUp func(*amqp.Connection) (<-chan amqp.Delivery, error),
) (<-chan amqp.Delivery, error) {
	uri, err := amqp.ParseURI(url)
	if err != nil { // The parser's message could contain the password.
		log.Fatal("a URL must have the form amqp://user:password@host/vhost")
	}
	socket, err := net.DialTimeout("tcp", net.JoinHostPort(uri.Host, fmt.Sprint(uri.Port)), brokerTimeout)
	if err != nil {
		return nil, err
	}
	l.socket, l.user = socket, uri.Username
	go func() { <-ctx.Done(); socket.Close() }() // AMQP's closing handshake would hang on a stalled link.
	watchdog := time.AfterFunc(brokerTimeout, func() { socket.Close() })
	defer watchdog.Stop()
	dial := func(string, string) (net.Conn, error) { return socket, nil }
	connection, err := amqp.DialConfig(url, amqp.Config{Heartbeat: brokerTimeout, Dial: dial})
	// Check for a timeout first, because the library can report a timeout as a refused login.
	if !watchdog.Reset(2 * brokerTimeout) {
		return nil, errors.New("the broker did not answer")
	} else if err != nil {
		return nil, err
	}
	return setUp(connection)
}

// receive checks an output or a reply, and passes it on.
func receive(delivery amqp.Delivery, handle func(output)) {
	var o output
	if delivery.Exchange != outputs && delivery.Exchange != "" { // Duty 3.
		log.Printf("discarding a forged message from %q", delivery.Exchange)
	} else if err := json.Unmarshal(delivery.Body, &o); err != nil {
		log.Println("discarding a malformed message:", err)
	} else {
		if o.Type == "seatwarden.event.refused.v1" {
			log.Printf("event refused (%s): %s", o.Data.Code, o.Data.Detail)
		}
		handle(o)
	}
}

// subscribe declares and consumes the process's own queue, which may have expired (duty 1).
func (c *client) subscribe(connection *amqp.Connection) (<-chan amqp.Delivery, error) {
	channel, err := connection.Channel()
	if err != nil {
		return nil, err
	}
	queue := queueName(c.role, c.source)
	properties := amqp.Table{"x-queue-type": "quorum", "x-expires": 300_000}
	if _, err := channel.QueueDeclare(queue, true, false, false, false, properties); err != nil {
		return nil, err
	}
	if err := channel.QueueBind(queue, bindingKey(c.role, c.source), outputs, false, nil); err != nil {
		return nil, err
	}
	c.wasBound.Store(true)
	if err := channel.Qos(256, 0, false); err != nil {
		return nil, err
	}
	priority := amqp.Table{"x-priority": time.Now().UnixMilli()}
	return channel.Consume(queue, "", false, false, false, false, priority)
}

// open creates the channel for publishing, and returns the replies to its queries.
func (l *link) open(connection *amqp.Connection) (answers <-chan amqp.Delivery, err error) {
	if l.channel, err = connection.Channel(); err != nil {
		return nil, err
	}
	if err = l.channel.Confirm(false); err != nil {
		return nil, err
	}
	l.confirms = l.channel.NotifyPublish(make(chan amqp.Confirmation, 1))
	l.returns = l.channel.NotifyReturn(make(chan amqp.Return, 1))
	l.closed = l.channel.NotifyClose(make(chan *amqp.Error, 1))
	return l.channel.Consume(replies, "", true, false, false, false, nil)
}

// publish returns at once. The event is sent after the earlier ones, until it is confirmed (duty 11).
func (c *client) publish(e event) (id string) {
	key, message := c.encode(e)
	c.enqueue(func() {
		for l := c.link.Load(); !c.send(l, key, message); l = c.link.Load() {
			if l != nil {
				// End the start-up, so that startGateway returns and players can connect. The first heartbeat
				// would normally end it, but waits behind this failing event.
				c.endStartup()
			}
			time.Sleep(retryDelay)
		}
	})
	return message.MessageId
}

// query asks once for a table's state, after the earlier events. The reply goes to the same handler as
// the outputs.
func (c *client) query(table string) {
	key, message := c.encode(event{name: "table.query", subject: table, data: fields{}})
	message.ReplyTo, message.CorrelationId = replies, message.MessageId
	c.enqueue(func() { c.send(c.link.Load(), key, message) })
}

// enqueue runs a job after all earlier ones, and returns a channel that closes when it is done.
func (c *client) enqueue(job func()) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	previous, done := c.lastJob, make(chan struct{})
	c.lastJob = done
	go func() { <-previous; job(); close(done) }()
	return done
}

// flushed returns a channel that closes once the events that are queued now are confirmed.
func (c *client) flushed() <-chan struct{} { return c.enqueue(func() {}) }

// drain waits a while for the confirms before the process exits (duty 12).
func (c *client) drain() {
	select {
	case <-c.flushed():
	case <-time.After(brokerTimeout):
		log.Println(c.source, "is exiting with unconfirmed events")
	}
}

// now returns increasing times, unless the clock has been set back by over a second (duty 2).
func (c *client) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now().Truncate(time.Microsecond)
	if !now.After(c.lastTime) && c.lastTime.Sub(now) < time.Second {
		now = c.lastTime.Add(time.Microsecond)
	}
	c.lastTime = now
	return now
}

func (c *client) encode(e event) (key string, message amqp.Publishing) {
	if e.time.IsZero() {
		e.time = c.now()
	}
	key, id := "all", newID()
	envelope := fields{
		"specversion": "1.0", "id": id, "source": c.source, "type": "seatwarden." + e.name + ".v1",
		"time": e.time.UTC().Format(time.RFC3339Nano), "data": e.data,
	}
	if e.subject != "" {
		key, envelope["subject"] = fmt.Sprint(slotOf(tableOf(e.subject))), e.subject
	}
	body, err := json.Marshal(envelope)
	if err != nil {
		panic(err)
	}
	return key, amqp.Publishing{
		ContentType: "application/cloudevents+json", DeliveryMode: amqp.Persistent, MessageId: id, Body: body,
	}
}

// send makes one attempt, and reports whether the message was routed and confirmed.
func (c *client) send(l *link, key string, message amqp.Publishing) bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	defer time.AfterFunc(brokerTimeout, func() { l.socket.Close() }).Stop() // Duty 19.
	message.UserId = l.user
	if err := l.channel.Publish("seatwarden.events."+c.role, key, true, false, message); err != nil {
		l.socket.Close()
		return false
	}
	confirmation, isOpen := <-l.confirms
	if !isOpen {
		log.Println("cannot publish:", <-l.closed)
		return false
	}
	select {
	case <-l.returns: // The broker returns an unroutable message before it confirms that message.
		log.Println("a message was unroutable: has the service been started?")
		return false
	default:
		return confirmation.Ack
	}
}
