# The fixed part of the AsyncAPI document. asyncapi.py fills in the variables, and adds the messages
# and a channel and an operation for each output. `send` and `receive` are the service's viewpoint.

asyncapi: 3.0.0
info:
  title: seatwarden
  version: "1"
  description: >-
    Applies a poker room's disconnection policy to players who disconnect during their turn. Every
    message is a CloudEvent 1.0 in structured JSON mode; inputs may also use binary mode. Later
    versions may add fields and message types, so ignore unknown ones. The service also enforces
    these rules, which the schemas cannot express: $EXTRA_CONSTRAINTS.
  license: {name: MIT}
defaultContentType: application/cloudevents+json
servers:
  broker:
    host: localhost:5672
    protocol: amqp
    protocolVersion: 0-9-1
    description: RabbitMQ, tested on 3.10 and 4.2.

channels:
  engineEvents:
    address: "{slot}"
    title: An engine's events
    description: >-
      Publish to the exchange $ENGINE_EXCHANGE as persistent and mandatory, with publisher confirms.
      Resend the same bytes until they are confirmed and not returned.
    parameters: &slot
      slot:
        description: >-
          `crc32(utf8(table_id)) % $SLOTS` in decimal: 4 for `table-7`, 55 for `t1`. A batch for
          several slots uses their slot group instead: $GROUPS.
        examples: ["55", 32-63]
    messages: $ENGINE_EVENTS
    bindings:
      amqp:
        is: routingKey
        exchange: {name: $ENGINE_EXCHANGE, type: topic, durable: true, autoDelete: false, vhost: /}
        bindingVersion: 0.3.0
  gatewayEvents:
    address: "{slot}"
    title: A gateway's events for one table
    description: Publish to the exchange $GATEWAY_EXCHANGE, in the same way as an engine.
    parameters: *slot
    messages: $GATEWAY_EVENTS
    bindings: &gateway
      amqp:
        is: routingKey
        exchange: {name: $GATEWAY_EXCHANGE, type: topic, durable: true, autoDelete: false, vhost: /}
        bindingVersion: 0.3.0
  eventsForAll:
    address: $BROADCAST_KEY
    title: A gateway's events for all tables
    description: Publish to the exchange $GATEWAY_EXCHANGE, with this routing key.
    messages: $GLOBAL_EVENTS
    bindings: *gateway
  heartbeats:
    address: $HEARTBEAT_KEY
    title: Gateway heartbeats
    description: >-
      Use this routing key for all but the first heartbeat on a connection or after a reset. Any
      other message with this key is dropped.
    messages: {gatewayHeartbeat: {$ref: "#/components/messages/gatewayHeartbeat"}}
    bindings: *gateway
  deadLetters:
    address: $DEAD_LETTERS
    title: Dead letters
    description: Refused messages. Inspect them with `seatwarden dead-letters`.
    messages: {deadLetter: {$ref: "#/components/messages/deadLetter"}}
    bindings:
      amqp:
        is: queue
        queue: {name: $DEAD_LETTERS, durable: true, exclusive: false, autoDelete: false, vhost: /}
        bindingVersion: 0.3.0

operations:
  receiveEngineEvents:
    action: receive
    channel: {$ref: "#/channels/engineEvents"}
    summary: Receive seat and table events from engines.
    bindings: &receive {amqp: {ack: true, bindingVersion: 0.3.0}}
  receiveGatewayEvents:
    action: receive
    channel: {$ref: "#/channels/gatewayEvents"}
    summary: Receive seat and table events from gateways.
    bindings: *receive
  receiveEventsForAll:
    action: receive
    channel: {$ref: "#/channels/eventsForAll"}
    summary: Receive events that apply to all tables, such as a gateway reset.
    bindings: *receive
  receiveHeartbeats:
    action: receive
    channel: {$ref: "#/channels/heartbeats"}
    summary: Receive gateway heartbeats.
    bindings: *receive
  sendDeadLetter:
    action: send
    channel: {$ref: "#/channels/deadLetters"}
    summary: Store a refused message, with the reason in its headers.
    bindings: {amqp: {deliveryMode: 2, mandatory: true, bindingVersion: 0.3.0}}

# What the channels of the outputs share. This key is not part of the document.
output_channel:
  parameters:
    table:
      description: >-
        The table id. The characters `%.*#` become `%25`, `%2E`, `%2A` and `%23`. If the result is
        over $MAX_TOKEN_BYTES bytes, use `%%` and the first 32 hex digits of the original's SHA-256.
      examples: [t1]
    seat: {description: "The seat number, from 0 to 10.", examples: ["4"]}
    recipient:
      description: >-
        The `source` of the turn's engine, or of an engine's refused event, encoded like `table`. A
        gateway binds `gateway.<source>` instead, for its countdowns and refusals.
      examples: [/engine/1]
  bindings:
    amqp:
      is: routingKey
      exchange: {name: $DECISIONS, type: topic, durable: true, autoDelete: false, vhost: /}
      bindingVersion: 0.3.0
