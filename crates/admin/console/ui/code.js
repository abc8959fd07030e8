// Shows the text of a record or a schema, with colours for JSON and marks for the matches of a search.

import { html } from "../lib/html.js";
import { indentation, tokens, unescaped } from "../lib/json.js";

/** @import { Children } from "../lib/html.js" */
/** @typedef {[number, number]} Span Its start and end, in UTF-16 code units. */

/** A longer text is shown without colours, which take an element for each token. */
const COLOURED_LENGTH_MAX = 100_000;
/** A control character other than white space, with the rest of a terminal's sequence such as `[31m`. */
const CONTROLS = /((?![\t\n\r])\p{Cc}(?:\[[\d;]*[A-Za-z])?)/u;
const CONTROLS_MAX = 2000;

/**
 * Shows the part of a text from `start` to `end`. `isLegible` resolves the escapes of JSON.
 * @param {{ text: string, isJson?: boolean, isIndented?: boolean, isLegible?: boolean, spans?: Span[], start?: number, end?: number }} props
 */
export function Code({ text: whole, isJson, isIndented, isLegible, spans = [], start = 0, end = whole.length }) {
  // The further lines of a string stand below its field.
  let lineStart = "\n";
  const show = isJson && isLegible ? (/** @type {string} */ piece) => unescaped(piece).replaceAll("\n", lineStart) : undefined;
  if (!isJson || end > COLOURED_LENGTH_MAX) return marked(whole, start, end, spans, show);
  const text = whole.slice(0, end);
  const all = tokens(text).filter((token) => token.end > start);
  const spaces = isIndented ? indentation(text, all) : [];
  const parts = all.map((token, index) => {
    if (spaces[index]?.startsWith("\n")) lineStart = `${spaces[index]}  `;
    const content = marked(text, Math.max(start, token.start), token.end, spans, show);
    const space = spaces[index] ?? (index > 0 && /[:,]/.test(text.charAt(all[index - 1].end - 1)) ? " " : "");
    return html`${space}<span class=${`json-${token.kind}`}>${content}</span>`;
  });
  return [parts, marked(text, all.at(-1)?.end ?? start, end, spans, show)];
}

/**
 * @param {string} text
 * @param {number} start
 * @param {number} end
 * @param {Span[]} spans In the order of their starts.
 * @param {(piece: string) => Children} [show]
 */
export function marked(text, start, end, spans, show = withControls) {
  /** @type {Children[]} */
  const parts = [];
  let position = start;
  for (const span of spans) {
    const [from, to] = [Math.max(span[0], position), Math.min(span[1], end)];
    if (from >= to) continue;
    parts.push(show(text.slice(position, from)), html`<mark>${show(text.slice(from, to))}</mark>`);
    position = to;
  }
  parts.push(show(text.slice(position, end)));
  return parts;
}

/**
 * Sets control characters apart. The style sheet draws their names, so that a copy has the record's own text.
 * @param {string} text
 */
function withControls(text) {
  const pieces = text.split(CONTROLS);
  if (pieces.length === 1 || pieces.length > 2 * CONTROLS_MAX) return text;
  return pieces.map((piece, index) => {
    if (index % 2 === 0) return piece;
    const name = `\\x${piece.charCodeAt(0).toString(16).padStart(2, "0")}`;
    return html`<span class="control-code" data-name=${name}><span>${piece[0]}</span>${piece.slice(1)}</span>`;
  });
}
