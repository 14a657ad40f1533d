/* A client for the console's JSON API. */

const TIMEOUT_MS = 20_000;

/** A failed request. The status is 0 if there was no response. */
export class ApiError extends Error {
  constructor(status, message, advice = null, body = null) {
    super(message);
    this.status = status;
    this.advice = advice;
    this.body = body;
    this.code = body?.error?.code;
  }
}

export function get(path, parameters = {}) {
  const query = new URLSearchParams(parameters).toString();
  return request(query ? `${path}?${query}` : path, {});
}

/** Send a POST request. `action` is sent in a custom header, which endpoints with side effects
    require as protection against CSRF. */
export function post(path, body, action = null) {
  const headers = { "Content-Type": "application/json" };
  if (action) headers["X-Seatwarden-Console"] = action;
  return request(path, { method: "POST", headers, body: JSON.stringify(body) });
}

/** Parse JSON, keeping large amounts as text because a JavaScript number would round them. */
function parseExactly(text) {
  return JSON.parse(text, (_, value, context) =>
    typeof value === "number" && value > Number.MAX_SAFE_INTEGER
      ? (context?.source ?? value)
      : value,
  );
}

async function request(path, options) {
  let response;
  try {
    response = await fetch(path, { ...options, signal: AbortSignal.timeout(TIMEOUT_MS) });
  } catch (error) {
    if (error.name === "TimeoutError") {
      throw new ApiError(0, "Request timed out", "Try again. For a report, shorten the period.");
    }
    throw new ApiError(
      0,
      "Console server unreachable",
      "Check the console process and the network.",
    );
  }
  const body = await response.text().then(parseExactly).catch(() => null);
  if (response.ok && body !== null) return body;
  if (response.status === 401) throw new ApiError(401, "Session expired");
  const message = body?.error?.detail ?? `Unexpected response (HTTP ${response.status})`;
  throw new ApiError(response.status, message, body?.error?.advice, body);
}
