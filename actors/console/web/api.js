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

  /** Whether the server objects to the request itself, so that repeating it would not help. */
  get isRefusal() {
    return [413, 414, 422, 431].includes(this.status);
  }
}

export function get(path, parameters = {}, timeoutMs = TIMEOUT_MS) {
  const query = new URLSearchParams(parameters).toString();
  return request(query ? `${path}?${query}` : path, {}, timeoutMs);
}

/** Send a POST request. `action` is sent in a custom header, which endpoints with side effects
    require as protection against CSRF. */
export function post(path, body, action = null) {
  const headers = { "Content-Type": "application/json" };
  if (action) headers["X-Seatwarden-Console"] = action;
  return request(path, { method: "POST", headers, body: JSON.stringify(body) }, TIMEOUT_MS);
}

/** Parse JSON, keeping large amounts as text because a JavaScript number would round them. */
function parseExactly(text) {
  return JSON.parse(text, (_, value, context) =>
    typeof value === "number" && value > Number.MAX_SAFE_INTEGER
      ? (context?.source ?? value)
      : value,
  );
}

async function request(path, options, timeoutMs) {
  let response;
  let text;
  try {
    response = await fetch(path, { ...options, signal: AbortSignal.timeout(timeoutMs) });
    text = await response.text();
  } catch (error) {
    if (error.name === "TimeoutError") {
      const advice = "Trying again. For a report, a shorter period is quicker.";
      throw new ApiError(0, "The console server has not answered in time", advice);
    }
    throw new ApiError(0, "Console server unreachable", "Trying again…");
  }
  const isJson = response.headers.get("Content-Type")?.startsWith("application/json");
  const body = isJson ? parseExactly(text) : null;
  if (response.ok && body !== null) return body;
  if (response.status === 401) throw new ApiError(401, "Session expired");
  const message = body?.error?.detail ?? `Unexpected response (HTTP ${response.status})`;
  throw new ApiError(response.status, message, body?.error?.advice, body);
}
