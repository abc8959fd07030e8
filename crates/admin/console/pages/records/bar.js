// The search bar: topics, query and range of time.

import { useEffect, useRef, useState } from "preact/hooks";
import { call } from "../../lib/api.js";
import { count, time, timeZone } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { textOf, useForm, useResource } from "../../lib/resource.js";
import { Button, Checkbox, Field, Select } from "../../ui/controls.js";
import { Dialog, FormDialog, useDialog } from "../../ui/dialog.js";
import { Icon } from "../../ui/icons.js";
import { loaded } from "../../ui/page.js";
import { table } from "../../ui/table.js";

/** @import { Page } from "../../lib/list.js" */
/** @import { Resource } from "../../lib/resource.js" */
/** @import { Query } from "../../lib/route.js" */
/** @import { Question } from "./search.js" */

/** @type {[string, string][]} */
const RANGES = [
  ["", "All time"],
  ["-5m", "Last 5 minutes"],
  ["-15m", "Last 15 minutes"],
  ["-1h", "Last hour"],
  ["-6h", "Last 6 hours"],
  ["-1d", "Last 24 hours"],
  ["-7d", "Last 7 days"],
];
const UNIT_MS = new Map([
  ["ms", 1],
  ["s", 1000],
  ["m", 60_000],
  ["h", 3_600_000],
  ["d", 86_400_000],
  ["w", 604_800_000],
]);

const EXAMPLES = [
  ["timeout", "a word in the key, a header or the value, in any case"],
  ['"card declined"', "these words, one after the other"],
  ["customer.id:cust-42", "words in a field"],
  ['status:="Paid"', "the whole value of a field"],
  ["region:IN [eu us]", "one of these values"],
  ["amount:>=100", "a range; also amount:[1 TO 5]"],
  ["key:cust-42", "the whole key; also headers.trace-id:ab12"],
  ["partition:3 offset:>100", "a place in the log"],
  ["decl*", "a word that begins so"],
  ['~"Timeout"', "any piece of a record, also within a word"],
  ["/ref-[0-9]+/", "a regular expression"],
  ["coupon:*", "the field is present; value:null finds tombstones"],
  ["(a OR b) NOT c", "conditions are joined by AND, unless OR stands between them"],
];

/** @param {{ question: Question, isLive: boolean, onSearch: (changes: Query) => void }} props */
export function SearchBar({ question, isLive, onSearch }) {
  const { values, bind, change } = useForm({ q: question.query });
  useEffect(() => change({ q: question.query }), [question.query]);
  const { dialog, open, close } = useDialog();
  const search = (/** @type {Query} */ changes) => onSearch({ q: values.q.trim(), ...changes });
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    search({});
  };
  const { from = "", to = "" } = question;
  const isPreset = !to && RANGES.some(([value]) => value === from);
  const ranges = [...RANGES, ...(isPreset ? [] : [["chosen", rangeText(from, to)]]), ["custom", "Custom range…"]];
  const chooseRange = (/** @type {Event} */ event) => {
    const value = textOf(event);
    if (value === "custom") open(html`<${RangeDialog} from=${from} to=${to} onApply=${search} onClose=${close} />`);
    else if (value !== "chosen") search({ from: value, to: null });
  };
  return html`<form class="search-bar" role="search" onSubmit=${submit}>
      <${TopicPicker}
        topics=${question.topics ?? []}
        onChange=${(/** @type {string[]} */ topic) => search({ topic, facet: null, facets: null })}
      />
      <div class="search-box query">
        <${Icon} name="search" />
        <input
          data-search
          aria-label="Query"
          placeholder="An id, a word, or field:value"
          autocomplete="off"
          autocapitalize="off"
          spellcheck=${false}
          ...${bind("q")}
        />
        <${Button} kind="quiet" icon="info" label="Query syntax" onClick=${() => open(html`<${SyntaxDialog} onClose=${close} />`)} />
      </div>
      ${!isLive && html`<${Select} aria-label="Range of time" options=${ranges} value=${isPreset ? from : "chosen"} onChange=${chooseRange} />`}
      <button type="submit" class="button primary">Search</button>
    </form>
    ${dialog}`;
}

/**
 * Returns the milliseconds of an end of a range, such as `-15m` or a time in RFC 3339.
 * @param {string | undefined} text
 * @param {number} nowMs
 */
export function timeOf(text = "", nowMs = Date.now()) {
  const [, amount, unit] = /^-(\d+)([a-z]+)$/.exec(text) ?? [];
  const ms = amount ? nowMs - Number(amount) * (UNIT_MS.get(unit) ?? Number.NaN) : /^\d+$/.test(text) ? Number(text) : Date.parse(text);
  return Number.isNaN(ms) ? undefined : ms;
}

/**
 * Returns an end of a range as it stands in an address.
 * @param {number | undefined} ms
 */
export function timeText(ms) {
  return ms === undefined ? undefined : (new Date(ms).toJSON() ?? String(ms));
}

/**
 * @param {string} from
 * @param {string} to
 */
function rangeText(from, to) {
  const [first, last] = [from, to].map((text) => time(timeOf(text)).slice(0, 19));
  if (!from || !to) return from ? `Since ${first}` : `Until ${last}`;
  return `${first} to ${last.slice(first.slice(0, 10) === last.slice(0, 10) ? 11 : 0)}`;
}

/** @param {{ from: string, to: string, onApply: (changes: Query) => void, onClose: () => void }} props */
function RangeDialog({ from, to, onApply, onClose }) {
  const local = (/** @type {string} */ text) => (timeOf(text) === undefined ? "" : time(timeOf(text)).slice(0, 19).replace(" ", "T"));
  const { values, bind } = useForm({ from: local(from), to: local(to) });
  const apply = () => onApply({ from: timeText(timeOf(values.from)), to: timeText(timeOf(values.to)) });
  return html`<${FormDialog} title="Range of time" submit="Apply" onSubmit=${apply} onClose=${onClose}>
    <div class="field-row">
      <${Field} label="From" type="datetime-local" step="1" ...${bind("from")} />
      <${Field} label="To" type="datetime-local" step="1" ...${bind("to")} />
    </div>
    <p class="hint">Times are in ${timeZone()}. An empty field leaves that end open.</p>
  <//>`;
}

/** @param {{ onClose: () => void }} props */
function SyntaxDialog({ onClose }) {
  return html`<${Dialog} title="Query syntax" kind="wide" onClose=${onClose}>
    ${table("Forms of a query", EXAMPLES, [
      { title: "Example", cell: ([example]) => html`<code>${example}</code>` },
      { title: "Finds", kind: "name", cell: ([, meaning]) => meaning },
    ])}
  <//>`;
}

/** @param {{ topics: string[], onChange: (topics: string[]) => void }} props */
function TopicPicker({ topics, onChange }) {
  const [isOpen, setOpen] = useState(false);
  const holder = useRef(/** @type {HTMLDivElement | null} */ (null));
  useEffect(() => {
    if (!isOpen) return;
    holder.current?.querySelector("input")?.focus();
    const closeFromOutside = (/** @type {Event} */ event) => setOpen(event.composedPath().some((target) => target === holder.current));
    const events = ["pointerdown", "focusin"];
    for (const name of events) addEventListener(name, closeFromOutside);
    return () => {
      for (const name of events) removeEventListener(name, closeFromOutside);
    };
  }, [isOpen]);
  const closeByKey = (/** @type {KeyboardEvent} */ event) => {
    if (event.key !== "Escape") return;
    setOpen(false);
    holder.current?.querySelector("button")?.focus();
  };
  const text = topics.length === 0 ? "All topics" : topics.length === 1 ? topics[0] : `${topics.length} topics`;
  return html`<div class="picker" ref=${holder} onKeyDown=${closeByKey}>
    <${Button} icon="topics" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}><span>${text}</span><${Icon} name="down" /><//>
    ${isOpen && html`<${TopicChoices} topics=${topics} onChange=${onChange} />`}
  </div>`;
}

/** @param {{ topics: string[], onChange: (topics: string[]) => void }} props */
function TopicChoices({ topics, onChange }) {
  const { values, bind } = useForm({ filter: "" });
  const filter = values.filter.trim();
  /** @type {Resource<Page<{ name: string }>>} */
  const found = useResource(filter, (signal) =>
    call("GET", "/api/v1/topics", { query: { q: filter.split("*")[0], figures: "false" }, signal }),
  );
  const [chosenBefore] = useState(topics);
  const toggle = (/** @type {string} */ name) => onChange(topics.includes(name) ? topics.filter((one) => one !== name) : [...topics, name]);
  return html`<div class="picker-list" role="group" aria-label="Topics" tabindex="-1">
    <input aria-label="Filter topics" placeholder="A name, or a pattern such as logs-*" spellcheck=${false} ...${bind("filter")} />
    <div class="picker-choices">
      <${Checkbox} checked=${topics.length === 0} onChange=${() => onChange([])}>All topics<//>
      ${loaded(found, ({ items, total }) => {
        const names = new Set([...(filter.includes("*") ? [filter] : []), ...chosenBefore, ...items.map((topic) => topic.name), ...topics]);
        return html`${[...names].map((name) => html`<${Checkbox} key=${name} checked=${topics.includes(name)} onChange=${() => toggle(name)}>${name}<//>`)}
        ${total > items.length && html`<p class="hint">Type to find the other ${count(total - items.length)}.</p>`}`;
      })}
    </div>
  </div>`;
}
