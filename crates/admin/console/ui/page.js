// The parts that every page is made of.

import { useEffect, useRef } from "preact/hooks";
import { count } from "../lib/format.js";
import { classes, html } from "../lib/html.js";
import { linkWith } from "../lib/route.js";
import { Button, CopyButton } from "./controls.js";
import { Icon } from "./icons.js";

/** @import { Problem } from "../lib/api.js" */
/** @import { Children } from "../lib/html.js" */
/** @import { Resource } from "../lib/resource.js" */
/** @import { Tone } from "./controls.js" */
/** @import { IconName } from "./icons.js" */

/** @param {{ title: string, parent?: [string, string], badges?: Children, children?: Children }} props */
export function Header({ title, parent, badges, children }) {
  useEffect(() => {
    document.title = `${title} · Chronik`;
  }, [title]);
  return html`<header class="page-header">
    <div class="page-title">
      ${parent && html`<a class="parent" href=${parent[1]}>${parent[0]}</a><${Icon} name="right" />`}
      <h1>${title}</h1>
      ${badges}
    </div>
    <div class="actions">${children}</div>
  </header>`;
}

/** @param {{ title?: string, note?: Children, actions?: Children, padded?: boolean, children: Children }} props */
export function Card({ title, note, actions, padded, children }) {
  return html`<section class="card">
    ${
      (title || actions) &&
      html`<div class="card-header">
        ${title && html`<h2>${title}</h2>`} ${note && html`<span class="muted">${note}</span>`}
        <div class=${classes("actions", !title && "spread")}>${actions}</div>
      </div>`
    }
    ${padded ? html`<div class="card-body">${children}</div>` : children}
  </section>`;
}

/** @param {{ items: ([string, Children, Children?] | false)[] }} props Each item is a name, a figure and a note. */
export function Figures({ items }) {
  return html`<dl class="figures">
    ${items.map(
      (item) =>
        item &&
        html`<div>
          <dt>${item[0]}</dt>
          <dd>${item[1]}${item[2] && html`<small>${item[2]}</small>`}</dd>
        </div>`,
    )}
  </dl>`;
}

/** @param {{ current: string, tabs: [string, string, number?][] }} props Each tab is its name in the address, its text and a count. */
export function Tabs({ current, tabs }) {
  return html`<nav class="tabs" aria-label="Sections">
    ${tabs.map(
      ([name, text, total]) =>
        html`<a href=${linkWith({ tab: name })} aria-current=${name === current ? "page" : undefined}>
          ${text}${total !== undefined && html`<span class="total">${count(total)}</span>`}
        </a>`,
    )}
  </nav>`;
}

/**
 * Stands in the place of an empty list, and says what to do.
 * @param {{ icon: IconName, title: string, command?: string, actions?: Children, children?: Children }} props
 */
export function Empty({ icon, title, command, actions, children }) {
  return html`<div class="empty">
    <span class="empty-icon"><${Icon} name=${icon} /></span>
    <h2>${title}</h2>
    ${children && html`<p>${children}</p>`} ${command && html`<${Command} text=${command} />`}
    ${actions && html`<div class="actions">${actions}</div>`}
  </div>`;
}

/** @param {{ text: string }} props */
export function Command({ text }) {
  return html`<div class="command"><code>${text}</code><${CopyButton} text=${text} label="Copy the command" /></div>`;
}

/** @param {{ tone: Exclude<Tone, "neutral">, title: Children, actions?: Children, children?: Children }} props */
export function Notice({ tone, title, actions, children }) {
  const element = useRef(/** @type {HTMLElement | null} */ (null));
  useEffect(() => {
    // The result of a long form can be out of sight.
    if (element.current?.closest("dialog form")) element.current.scrollIntoView({ block: "nearest" });
  }, []);
  return html`<div ref=${element} class=${`notice ${tone}`} role=${tone === "bad" ? "alert" : "status"}>
    <${Icon} name=${tone} />
    <div class="notice-text"><strong>${title}</strong>${children}</div>
    ${actions && html`<div class="actions">${actions}</div>`}
  </div>`;
}

/** @param {{ problem?: Problem, onRetry?: () => void }} props */
export function ProblemNotice({ problem, onRetry }) {
  if (!problem) return null;
  const retry = onRetry && html`<${Button} onClick=${onRetry}>Retry<//>`;
  return html`<${Notice} tone="bad" title=${sentence(problem.title)} actions=${retry}>
    ${problem.detail && html`<p><${Prose} text=${sentence(problem.detail)} /></p>`}
    ${problem.fix && html`<p><${Prose} text=${sentence(problem.fix)} /></p>`}
  <//>`;
}

/**
 * A message of the server, in which backticks enclose code.
 * @param {{ text: string }} props
 */
export function Prose({ text }) {
  // Advice names a command after a colon, without backticks.
  const parts = text.replace(/(?<=: )chronik-server [^`;]*?(?=[.,]? [A-Z(]|[,;] |\.?$)/g, "`$&`").split("`");
  return parts.map((part, index) => (index % 2 ? html`<code>${part}</code>` : part));
}

/**
 * Begins a message of the server with a capital letter, unless its first word is a name.
 * @param {string} text
 */
export function sentence(text) {
  return /^[a-z]+[ ,]/.test(text) ? text.charAt(0).toUpperCase() + text.slice(1) : text;
}

/**
 * Shows the data of a resource, its problem, or that it is loading.
 * @template T
 * @param {Resource<T>} resource
 * @param {(data: T) => Children} show
 */
export function loaded(resource, show) {
  const { data, problem, reload } = resource;
  return html`<${ProblemNotice} problem=${problem} onRetry=${reload} />
    ${data !== undefined ? show(data) : !problem && html`<${Loading} />`}`;
}

export function Loading() {
  return html`<div class="loading" role="status" aria-busy="true"><span class="hidden-label">Loading</span><i /><i /><i /></div>`;
}
