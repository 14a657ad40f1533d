# The parts of the JSON Schemas that no model describes. schemas.py fills in the variables.

input_attributes:
  specversion: &specversion {const: "1.0", description: The version of CloudEvents.}
  id:
    <<: &text {type: string, minLength: 1, maxLength: $MAX_STRING_LENGTH}
    description: Unique per `source`. A retry must use the same id.
  source:
    <<: *text
    description: The publisher, as a URI reference such as `/engines/ring-3`.
  time:
    <<: &input_time {type: string, format: date-time, pattern: $TIME}
    description: When the event occurred, in RFC 3339 format with a UTC offset.
  traceparent:
    description: W3C Trace Context. That of `turn.started` is copied to the turn's outputs. Ignored if invalid.
  tracestate:
    description: W3C Trace Context vendor data, copied with `traceparent`.
  arrival:
    anyOf: [*input_time, $BLANK]
    description: "The arrival time in simulations (default: `time`). Workers ignore it."
  data_base64:
    type: [string, "null"]
    description: The payload as Base64-encoded JSON, instead of `data`.

input_subjects:
  SEAT: {type: string, pattern: $SEAT, description: "`<table_id>/<seat>`, seats 0 to 10."}
  TABLE: {type: string, pattern: $TABLE, description: "`<table_id>`."}

payload_sources:
  - {required: [data], properties: {data: {type: object}}}
  - {required: [data_base64], properties: {data_base64: {not: $BLANK}}}

# In UTC, always with six fractional digits.
output_time: &output_time $OUTPUT_TIME

output_attributes:
  specversion: *specversion
  id:
    type: string
    minLength: 1
    description: Unchanged if the message is published again. Use it to discard duplicates.
  source: {const: $SOURCE, description: The service.}
  time: {<<: *output_time, description: When the message took effect.}
  traceparent:
    type: string
    pattern: ^00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$
    description: W3C Trace Context of the turn's `turn.started`, or of the refused event.
  tracestate: {type: string, description: W3C Trace Context vendor data.}
  datacontenttype: {const: application/json, description: The format of `data`.}

output_subjects:
  turn: {type: string, pattern: $SEAT, description: "`<table_id>/<seat>`."}
  table.state: {type: string, description: "`<table_id>`."}
  table.taken: {type: string, description: "`<table_id>`."}
  event.refused: {type: string, description: "The refused event's subject, if it was readable."}

batch:
  title: batch
  description: >-
    An array of events for one slot or slot group. Each table's events are processed in order, and
    refusing one does not affect the others.
  type: array
  minItems: 1
  maxItems: $MAX_EVENTS

dead_letter:
  title: dead-letter
  description: The headers of a refused message. Its body is the original message body.
  type: object
  required: [code, detail, received]
  properties:
    code: {description: The machine-readable reason., enum: $CODES, type: string}
    detail: {type: string, description: A description of the problem.}
    received: {<<: *output_time, description: When the message was refused.}
