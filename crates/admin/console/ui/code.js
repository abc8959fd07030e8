// Shows the text of a record or a schema, with colours for JSON and marks for the matches of a search.

import { html } from "../lib/html.js";
import { indentation, tokens } from "../lib/json.js";

/** @import { Children } from "../lib/html.js" */
/** @typedef {[number, number]} Span Its start and end, in UTF-16 code units. */

/** A longer text is shown without colours, which take an element for each token. */
const COLOURED_LENGTH_MAX = 100_000;

/**
 * Shows the part of a text from `start` to `end`.
 * @param {{ text: string, isJson?: boolean, isIndented?: boolean, spans?: Span[], start?: number, end?: number }} props
 */
export function Code({ text: whole, isJson, isIndented, spans = [], start = 0, end = whole.length }) {
  if (!isJson || end > COLOURED_LENGTH_MAX) return marked(whole, start, end, spans);
  const text = whole.slice(0, end);
  const all = tokens(text).filter((token) => token.end > start);
  const spaces = isIndented ? indentation(text, all) : [];
  const parts = all.map((token, index) => {
    const content = marked(text, Math.max(start, token.start), token.end, spans);
    const space = spaces[index] ?? (index > 0 && /[:,]/.test(text.charAt(all[index - 1].end - 1)) ? " " : "");
    return html`${space}<span class=${`json-${token.kind}`}>${content}</span>`;
  });
  return [parts, marked(text, all.at(-1)?.end ?? start, end, spans)];
}

/**
 * @param {string} text
 * @param {number} start
 * @param {number} end
 * @param {Span[]} spans In the order of their starts.
 */
export function marked(text, start, end, spans) {
  /** @type {Children[]} */
  const parts = [];
  let position = start;
  for (const span of spans) {
    const [from, to] = [Math.max(span[0], position), Math.min(span[1], end)];
    if (from >= to) continue;
    parts.push(text.slice(position, from), html`<mark>${text.slice(from, to)}</mark>`);
    position = to;
  }
  parts.push(text.slice(position, end));
  return parts;
}
