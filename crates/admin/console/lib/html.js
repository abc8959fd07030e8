// The template tag of all components. It inserts strings as text, never as markup.

import htm from "htm";
import { h } from "preact";

/** @typedef {import("preact").ComponentChildren} Children */

/** @type {(strings: string[], ...values: unknown[]) => import("preact").VNode} */
const build = /** @type {never} */ (htm.bind(h));

/** @type {WeakMap<TemplateStringsArray, string[]>} */
const unwrapped = new WeakMap();

/**
 * A line break in a template is a space, as in HTML and as the formatter assumes. htm by itself would drop it.
 * @param {TemplateStringsArray} strings
 * @param {...unknown} values
 */
export function html(strings, ...values) {
  const parts = unwrapped.get(strings) ?? strings.map((part) => part.replace(/\s*\n\s*/g, " "));
  unwrapped.set(strings, parts);
  return build(parts, ...values);
}

/**
 * Joins the class names that apply.
 * @param {...(string | false | null | undefined)} names
 */
export function classes(...names) {
  return names.filter(Boolean).join(" ");
}
