// Requests to the node that has served the console.

import { queryString } from "./route.js";

/** @import { Query } from "./route.js" */
/** @typedef {{ query?: Query, body?: unknown, signal?: AbortSignal }} Options A body that is a string is JSON already. */

/** The address of the node, with the path of a proxy. */
export const NODE_URL = location.origin + new URL("..", location.href).pathname.slice(0, -1);

/** Is dispatched on `window` when the node no longer accepts the login. */
export const SESSION_ENDED = "sessionended";

/** A request that has failed, in the words of the node. */
export class Problem extends Error {
  /** @param {{ title: string, code?: string, detail?: string, fix?: string, position?: { start: number, end: number } }} document */
  constructor({ title, code, detail, fix, position }) {
    super(detail ?? title);
    this.title = title;
    this.code = code;
    this.detail = detail;
    this.fix = fix;
    this.position = position;
  }

  /** @param {unknown} error */
  static of(error) {
    return error instanceof Problem ? error : new Problem({ title: "The request failed", detail: String(error) });
  }
}

/**
 * The tag of a path: it encodes each inserted name.
 * @param {TemplateStringsArray} strings
 * @param {...(string | number)} names
 */
export function path(strings, ...names) {
  return String.raw(strings, ...names.map(encodeURIComponent));
}

/**
 * Returns the JSON of the response, or null if it has none.
 * @template T
 * @param {string} method
 * @param {string} target
 * @param {Options} [options]
 * @returns {Promise<T>}
 */
export async function call(method, target, options) {
  const response = await send(method, target, options);
  return JSON.parse((await response.text()) || "null");
}

/**
 * Passes on server-sent events until the stream ends. Unlike `EventSource`, it throws the problem of a refusal.
 * @param {string} target
 * @param {Options} options
 * @param {(name: string, data: unknown) => void} onEvent
 */
export async function follow(target, options, onEvent) {
  const response = await send("POST", target, options);
  const reader = /** @type {NonNullable<Response["body"]>} */ (response.body).pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const events = (rest + chunk.value).split("\n\n");
    rest = events.pop() ?? "";
    for (const lines of events.map((event) => event.split("\n"))) {
      const field = (/** @type {string} */ name) =>
        lines
          .find((line) => line.startsWith(name))
          ?.slice(name.length)
          .trim();
      const [name, data] = [field("event:"), field("data:")];
      if (name && data) onEvent(name, JSON.parse(data));
    }
  }
}

/**
 * @param {string} method
 * @param {string} target
 * @param {Options} [options]
 */
async function send(method, target, { query = {}, body, signal } = {}) {
  // With this header a 401 has no challenge, for which the browser would open a dialog of its own.
  const headers = { "X-Requested-With": "chronik-console", ...(body !== undefined && { "Content-Type": "application/json" }) };
  const text = typeof body === "string" ? body : JSON.stringify(body);
  const response = await fetch(NODE_URL + target + queryString(query), { method, headers, signal, body: text }).catch(() => {
    throw new Problem({
      title: "The node does not answer",
      fix: "Check that it runs and can be reached, or open the console of another node.",
    });
  });
  if (response.ok) return response;
  if (response.status === 401 && !target.endsWith("/session")) dispatchEvent(new Event(SESSION_ENDED));
  const document = await response.json().catch(() => ({}));
  // The schema registry has Confluent's errors: `error_code` and `message`.
  const title = document.error_code ? "The schema registry refused the request" : `The node answered with status ${response.status}`;
  throw new Problem({ title, code: String(document.error_code ?? response.status), detail: document.message, ...document });
}
