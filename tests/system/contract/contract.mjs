// What libraries of others make of the contract. One JSON object goes in on standard input, one
// comes out.
//
//   node contract.mjs asyncapi   [document, ...] -> [{messages, diagnostics}, ...]: what AsyncAPI's
//                                parser says
//   node contract.mjs schemas    {name: {schema, messages}} -> {name: [is valid, ...]}, by Ajv
//   node contract.mjs events     {events, outputs}, lists of CloudEvents -> {events, batch, outputs}:
//                                events as the SDK of CloudEvents writes them, alone and as a batch,
//                                and outputs as it reads them

import { text } from "node:stream/consumers";
import { CloudEvent, HTTP } from "cloudevents";
import { Parser } from "@asyncapi/parser";
import Ajv from "ajv/dist/2020.js";

const STRUCTURED = { "content-type": "application/cloudevents+json; charset=utf-8" };
const BATCH = { "content-type": "application/cloudevents-batch+json" };

const doing = {
  async asyncapi(given) {
    return Promise.all(JSON.parse(given).map(parsed));
  },

  async schemas(given) {
    const ajv = new Ajv({ strict: true, strictTypes: false, strictRequired: false, validateFormats: false });
    return Object.fromEntries(
      Object.entries(JSON.parse(given)).map(([name, { schema, messages }]) => {
        const validate = ajv.compile(schema);
        return [name, messages.map((one) => validate(one))];
      }),
    );
  },

  async events(given) {
    const { events, outputs } = JSON.parse(given);
    const made = events.map((one) => new CloudEvent(one));
    return {
      events: made.map((one) => HTTP.structured(one).body),
      batch: JSON.stringify(made),
      outputs: outputs.map((one) => read(HTTP.toEvent({ headers: STRUCTURED, body: one }))),
      together: HTTP.toEvent({ headers: BATCH, body: `[${outputs.join(",")}]` }).map(read),
    };
  },
};

async function parsed(given) {
  const { document, diagnostics } = await new Parser().parse(given);
  return {
    messages: document?.messages().all().map((one) => one.name()) ?? [],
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

console.log(JSON.stringify(await doing[process.argv[2]](await text(process.stdin))));
