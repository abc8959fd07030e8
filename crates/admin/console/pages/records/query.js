// Writes conditions of the search language, for the buttons that narrow a search.

import { unquoted } from "../../lib/json.js";

/** A field of the value with one of these names needs `value.` before it. */
const RECORD_PARTS = /^(key|value|headers|partition|offset|timestamp)(\.|$)/;

/**
 * Returns the name of a field of the value.
 * @param {string} path
 */
export function fieldName(path) {
  const name = RECORD_PARTS.test(path) ? `value.${path}` : path;
  return /^[A-Za-z_][\w.-]*$/.test(name) ? name : quoted(name);
}

/**
 * Returns the condition that a field has the value of a JSON token.
 * @param {string} path
 * @param {string} source
 */
export function fieldEquals(path, source) {
  if (source === "null") return `${fieldName(path)}:null`;
  return `${fieldName(path)}:=${quoted(source.startsWith('"') ? unquoted(source) : source)}`;
}

/** @param {string} text */
export function quoted(text) {
  const escaped = text.replace(/["\\]/g, "\\$&").replaceAll("\n", "\\n").replaceAll("\r", "\\r").replaceAll("\t", "\\t");
  return `"${escaped}"`;
}

/**
 * Returns a query that also demands the condition.
 * @param {string} query
 * @param {string} condition
 */
export function narrowed(query, condition) {
  const before = /\bOR\b/.test(query) ? `(${query})` : query.trim();
  return before ? `${before} ${condition}` : condition;
}
