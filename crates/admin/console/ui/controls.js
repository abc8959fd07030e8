// Buttons, fields and labels.

import { useEffect, useId, useState } from "preact/hooks";
import { copy } from "../lib/clipboard.js";
import { classes, html } from "../lib/html.js";
import { textOf } from "../lib/resource.js";
import { Icon } from "./icons.js";

/** @import { Children } from "../lib/html.js" */
/** @import { IconName } from "./icons.js" */
/** @typedef {"good" | "warning" | "bad" | "info" | "neutral"} Tone */

/**
 * A button, or with `href` a link that looks like one. A button without text needs a `label`.
 * @param {{ icon?: IconName, kind?: "primary" | "danger" | "quiet", label?: string, href?: string, children?: Children }} props
 */
export function Button({ icon, kind, label, href, children, ...rest }) {
  const shared = { class: classes("button", kind, !children && "only-icon"), title: label, "aria-label": label, ...rest };
  const content = html`${icon && html`<${Icon} name=${icon} />`}${children}`;
  return href ? html`<a href=${href} ...${shared}>${content}</a>` : html`<button type="button" ...${shared}>${content}</button>`;
}

/** @param {{ text: string, label: string, icon?: IconName, kind?: "quiet" | null, children?: Children }} props */
export function CopyButton({ text, label, icon = "copy", kind = "quiet", children }) {
  const [result, setResult] = useState(/** @type {"Copied" | "Not copied" | ""} */ (""));
  useEffect(() => {
    const timer = result ? window.setTimeout(() => setResult(""), 1500) : 0;
    return () => clearTimeout(timer);
  }, [result]);
  const onClick = async () => setResult((await copy(text)) ? "Copied" : "Not copied");
  const shown = result === "Copied" ? "check" : result ? "warning" : icon;
  return html`<${Button} kind=${kind} icon=${shown} label=${label} onClick=${onClick}>${children}<//>
    <span class="hidden-label" role="status">${result}</span>`;
}

/** @param {{ tone?: Tone, title?: string, children: Children }} props */
export function Badge({ tone = "neutral", title, children }) {
  return html`<span class=${`badge ${tone}`} title=${title}>${children}</span>`;
}

/** @param {{ tone: Tone, children: Children }} props */
export function Status({ tone, children }) {
  return html`<span class=${`status ${tone}`}>${children}</span>`;
}

/**
 * An input with its label. With `options` it is a select, with `rows` a text area; `suggestions` complete free text.
 * @param {{ label: string, hint?: Children, options?: (string | [string, string])[], suggestions?: string[], rows?: number }} props
 */
export function Field({ label, hint, options, suggestions, rows, ...rest }) {
  const id = useId();
  const shared = { id, "aria-describedby": hint ? `${id}-hint` : undefined, ...rest };
  const text = { autocomplete: "off", autocapitalize: "off", spellcheck: false, ...shared };
  let input = html`<input list=${suggestions && `${id}-list`} ...${text} />`;
  if (options) input = html`<${Select} options=${options} ...${shared} />`;
  if (rows) input = html`<textarea rows=${rows} ...${text} />`;
  return html`<div class="field">
    <label for=${id}>${label}</label>
    ${input} ${suggestions && html`<datalist id=${`${id}-list`}>${suggestions.map((name) => html`<option value=${name} />`)}</datalist>`}
    ${hint && html`<p class="hint" id=${`${id}-hint`}>${hint}</p>`}
  </div>`;
}

/** @param {{ options: (string | [string, string])[] }} props Each option is its value, or its value and its text. */
export function Select({ options, ...rest }) {
  const pairs = options.map((option) => (Array.isArray(option) ? option : [option, option]));
  return html`<select ...${rest}>
    ${pairs.map(([value, text]) => html`<option value=${value}>${text}</option>`)}
  </select>`;
}

/** @param {{ checked: boolean, onChange: (checked: boolean) => void, children: Children }} props */
export function Checkbox({ checked, onChange, children }) {
  return html`<label class="checkbox"><input type="checkbox" checked=${checked} onChange=${() => onChange(!checked)} />${children}</label>`;
}

/**
 * The input that narrows a list. The key `/` moves the focus to it.
 * @param {{ label: string, value: string, onChange: (value: string) => void }} props
 */
export function Filter({ label, value, onChange }) {
  return html`<div class="search-box filter">
    <${Icon} name="search" />
    <input
      type="search"
      data-search
      aria-label=${label}
      placeholder=${label}
      spellcheck=${false}
      value=${value}
      onInput=${(/** @type {Event} */ event) => onChange(textOf(event))}
    />
    <kbd aria-hidden="true">/</kbd>
  </div>`;
}

/**
 * Returns whether one of the texts contains the filter, in any case.
 * @param {string} filter
 * @param {...(string | null | undefined)} texts
 */
export function passes(filter, ...texts) {
  const wanted = filter.trim().toLowerCase();
  return !wanted || texts.some((text) => text?.toLowerCase().includes(wanted));
}

/** @param {{ label: string, value: string, options: [string, string][], onChange: (value: string) => void }} props */
export function Segments({ label, value, options, onChange }) {
  return html`<div class="segments" role="group" aria-label=${label}>
    ${options.map(([one, text]) => html`<button type="button" aria-pressed=${one === value} onClick=${() => onChange(one)}>${text}</button>`)}
  </div>`;
}

/**
 * A bar that is filled to a fraction. The number that it shows stands beside it as text.
 * @param {{ fraction: number, tone?: Tone }} props
 */
export function Meter({ fraction, tone = "info" }) {
  const width = `${Math.min(100, Math.max(0, fraction * 100 || 0))}%`;
  return html`<span class=${`meter ${tone}`} aria-hidden="true"><span style=${{ width }} /></span>`;
}
