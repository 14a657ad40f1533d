// Runs third-party JavaScript libraries against the contract, for test_javascript.py.
//
// Usage: node contract.mjs OPERATION, with a JSON request on stdin and a JSON result on stdout.
//
//   asyncapi  Parse each document with the AsyncAPI parser.
//   schemas   Validate messages against their schemas with Ajv.
//   events    Serialize `events` and parse `outputs` with the CloudEvents SDK, singly and in batches.

import { text } from "node:stream/consumers";
import { CloudEvent, HTTP } from "cloudevents";
import { Parser } from "@asyncapi/parser";
import Ajv from "ajv/dist/2020.js";

const STRUCTURED = { "content-type": "application/cloudevents+json; charset=utf-8" };
const BATCH = { "content-type": "application/cloudevents-batch+json" };

const operations = {
  async asyncapi(input) {
    return Promise.all(JSON.parse(input).map(parseDocument));
  },

  async schemas(input) {
    const ajv = new Ajv({ strict: true, strictTypes: false, strictRequired: false, validateFormats: false });
    return Object.fromEntries(
      Object.entries(JSON.parse(input)).map(([name, { schema, messages }]) => {
        const validate = ajv.compile(schema);
        return [name, messages.map((item) => validate(item))];
      }),
    );
  },

  async events(input) {
    const { events, outputs } = JSON.parse(input);
    const cloudEvents = events.map((item) => new CloudEvent(item));
    return {
      events: cloudEvents.map((item) => HTTP.structured(item).body),
      batch: JSON.stringify(cloudEvents),
      outputs: outputs.map((item) => read(HTTP.toEvent({ headers: STRUCTURED, body: item }))),
      batchedOutputs: HTTP.toEvent({ headers: BATCH, body: `[${outputs.join(",")}]` }).map(read),
    };
  },
};

async function parseDocument(input) {
  const { document, diagnostics } = await new Parser().parse(input);
  return {
    messages: document?.messages().all().map((item) => item.name()) ?? [],
    diagnostics: diagnostics.map(({ code, severity, path, message }) => ({
      code,
      severity,
      path: path.join("."),
      message,
    })),
  };
}

function read(event) {
  event.validate();
  const { id, source, type, time, subject, traceparent, tracestate, data } = event;
  return { id, source, type, time, subject, traceparent, tracestate, data };
}

console.log(JSON.stringify(await operations[process.argv[2]](await text(process.stdin))));
