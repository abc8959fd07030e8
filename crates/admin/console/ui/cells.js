// Values that several pages show in the same way.

import { count, duration, label, UNKNOWN } from "../lib/format.js";
import { html } from "../lib/html.js";
import { link } from "../lib/route.js";
import { Status } from "./controls.js";

/** @import { Offset } from "../lib/format.js" */
/** @import { Tone } from "./controls.js" */

const LISTED_MAX = 3;
/** A group that is further behind is shown as late. */
const LATE_MS = 60_000;

/** @param {string} name */
export function topicLink(name) {
  return html`<a href=${link(["topics", name])}>${name}</a>`;
}

/** @param {string} name */
export function groupLink(name) {
  return html`<a href=${link(["groups", name])}>${name}</a>`;
}

/** @param {string[]} names */
export function topicLinks(names) {
  const links = names.slice(0, LISTED_MAX).map((name, index) => [index > 0 && ", ", topicLink(name)]);
  return names.length ? [links, names.length > LISTED_MAX && ` and ${names.length - LISTED_MAX} more`] : UNKNOWN;
}

/** @param {string} state */
export function groupState(state) {
  const name = label(state);
  /** @type {Tone} */
  const tone = name === "Stable" ? "good" : name === "Empty" || name === "Dead" ? "neutral" : "warning";
  return html`<${Status} tone=${tone}>${name}<//>`;
}

export const IN_OFFSETS = "Counted in offsets, so it includes transaction markers, and aborted or compacted records";

/** @param {Offset | null} records */
export function lagRecords(records) {
  return records ? count(records) : html`<span class="muted">${count(records)}</span>`;
}

/** @param {number | null} ms */
export function lagTime(ms) {
  return html`<span class=${!ms ? "muted" : ms > LATE_MS ? "late" : ""}>${ms === 0 ? "0 s" : duration(ms)}</span>`;
}

/**
 * Returns `0–3, 7` for these partitions.
 * @param {number[]} numbers
 */
export function ranges(numbers) {
  /** @type {[number, number][]} */
  const runs = [];
  for (const number of numbers.toSorted((a, b) => a - b)) {
    const last = runs.at(-1);
    if (last?.[1] === number - 1) last[1] = number;
    else runs.push([number, number]);
  }
  return runs.map(([first, last]) => (first === last ? first : `${first}–${last}`)).join(", ");
}
