// A record as the search API gives it, and the places of its matches.

import { fields, unquoted } from "../../lib/json.js";

/** @import { Offset } from "../../lib/format.js" */
/** @import { Span } from "../../ui/code.js" */

/**
 * @typedef {object} Data
 * @property {"json" | "text" | "binary"} format
 * @property {string} text
 * @property {number} size_bytes
 * @property {boolean} is_truncated
 * @property {string} [base64]
 * @property {string} [integer] The digits of a key or header value that looks like a big-endian integer.
 * @property {{ id: number | string, type: string }} [schema]
 */

/** @typedef {{ part: "key" | "header" | "value", name: string, text: string, start?: number, spans: Span[] }} Highlight */

/**
 * @typedef {object} Hit
 * @property {string} topic
 * @property {number} partition
 * @property {Offset} offset
 * @property {number} timestamp_ms
 * @property {Data | null} key
 * @property {Data | null} value
 * @property {{ name: string, value: Data | null }[]} headers
 * @property {Highlight[]} [highlights]
 */

/** @typedef {{ topic: string, partition: number, offset: Offset }} Place */

const HIGHLIGHTED_FIELDS_MAX = 10_000;

/**
 * Returns `orders:3:17`. The name of a topic has no colon.
 * @param {Place} place
 */
export function placeText({ topic, partition, offset }) {
  return `${topic}:${partition}:${offset}`;
}

/**
 * @param {string | null} text
 * @returns {Place | undefined}
 */
export function placeOf(text) {
  const [, topic, partition, offset] = /^([^:]+):(\d+):(\d+)$/.exec(text ?? "") ?? [];
  return topic ? { topic, partition: Number(partition), offset } : undefined;
}

/**
 * Orders records as the node does: by time, topic, partition and offset.
 * @param {Hit} a
 * @param {Hit} b
 */
export function oldestFirst(a, b) {
  const byTopic = Number(a.topic > b.topic) - Number(a.topic < b.topic);
  return a.timestamp_ms - b.timestamp_ms || byTopic || a.partition - b.partition || Number(BigInt(a.offset) - BigInt(b.offset));
}

/**
 * Returns the matches within the text of a key, a value, or the header `name`.
 * @param {Hit} hit
 * @param {Highlight["part"]} part
 * @param {Data} data
 * @param {string} [name]
 * @returns {Span[]}
 */
export function spansOf(hit, part, data, name) {
  const highlights = (hit.highlights ?? []).filter((one) => one.part === part && (part !== "header" || one.name === name));
  if (!highlights.length) return [];
  const spans = part === "value" && data.format === "json" ? spansInJson(data.text, highlights) : [];
  if (!spans.length) spans.push(...highlights.flatMap((highlight) => spansInScalar(data.integer ?? data.text, highlight)));
  return spans.sort((a, b) => a[0] - b[0]);
}

/**
 * @param {string} scalar
 * @param {Highlight} highlight
 * @returns {Span[]}
 */
function spansInScalar(scalar, { text, start = 0, spans }) {
  return scalar.startsWith(text, start) ? spans.map(([from, to]) => [start + from, start + to]) : [];
}

/**
 * A highlight names a field and has its text without escapes. Returns its spans as positions in the source.
 * @param {string} text
 * @param {Highlight[]} highlights
 * @returns {Span[]}
 */
function spansInJson(text, highlights) {
  return fields(text, HIGHLIGHTED_FIELDS_MAX).flatMap(({ path, token }) => {
    const own = highlights.filter((highlight) => highlight.name === path);
    if (!own.length) return [];
    const source = text.slice(token.start, token.end);
    if (token.kind !== "string") {
      const isMatch = own.some((one) => one.text === source || (/[.eE]/.test(source) && Number(one.text) === Number(source)));
      return isMatch ? [/** @type {Span} */ ([token.start, token.end])] : [];
    }
    // One match for each code unit of the string, and one for its closing quote.
    const units = source.includes("\\") && [...source.slice(1).matchAll(/\\u[0-9a-fA-F]{4}|\\.|./gs)];
    const position = (/** @type {number} */ index) => token.start + 1 + (units ? (units[index]?.index ?? 0) : index);
    const scalar = unquoted(source);
    return own.flatMap((one) => spansInScalar(scalar, one)).map(([from, to]) => /** @type {Span} */ ([position(from), position(to)]));
  });
}
