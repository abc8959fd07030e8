// The list of records, and what a search says of the ranges that it has not covered.

import { Component } from "preact";
import { bytes, count, plural, time, timeZone } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { linkWith, navigate } from "../../lib/route.js";
import { Code, marked } from "../../ui/code.js";
import { Badge } from "../../ui/controls.js";
import { Notice } from "../../ui/page.js";
import { table } from "../../ui/table.js";
import { placeText, spansOf } from "./record.js";

/** @import { Children } from "../../lib/html.js" */
/** @import { Span } from "../../ui/code.js" */
/** @import { Data, Highlight, Hit } from "./record.js" */
/** @import { Missing } from "./search.js" */

const PREVIEW_LENGTH = 320;
/** A match further into a value than this is moved to the front of its preview. */
const VISIBLE_LENGTH = 110;

const REASONS = new Map([
  ["budget", "The search ran out of time"],
  ["unavailable", "No leader or store answered"],
  ["not_stable", "A transaction is still open"],
  ["open_transaction", "An open transaction withholds the later records"],
  ["damaged", "The stored batch is damaged"],
  ["too_large", "The batch or the value is too large"],
  ["schema_unavailable", "A key or value cannot be decoded with its schema"],
]);

/** @param {{ label: string, hits: Hit[], showsTopic: boolean, current?: string | null }} props */
export function HitTable({ label, hits, showsTopic, current }) {
  return html`<table class="hits" aria-label=${label}>
    <thead>
      <tr>
        <th scope="col" class="hit-time">Time (${timeZone()})</th>
        <th scope="col" class="hit-key">Key</th>
        <th scope="col">Value</th>
      </tr>
    </thead>
    <tbody>
      ${hits.map((hit) => html`<${Row} key=${placeText(hit)} hit=${hit} showsTopic=${showsTopic} isCurrent=${placeText(hit) === current} page=${location.hash} />`)}
    </tbody>
  </table>`;
}

/** @typedef {{ hit: Hit, showsTopic: boolean, isCurrent: boolean, page: string }} RowProps */

/**
 * A class, so that the live tail does not render its old rows again for each new one.
 * @extends {Component<RowProps>}
 */
class Row extends Component {
  /**
   * @override
   * @param {RowProps} next
   */
  shouldComponentUpdate({ hit, showsTopic, isCurrent, page }) {
    const last = this.props;
    return hit !== last.hit || showsTopic !== last.showsTopic || isCurrent !== last.isCurrent || page !== last.page;
  }

  /** @override */
  render() {
    const { hit, showsTopic, isCurrent } = this.props;
    const address = linkWith({ record: placeText(hit) });
    const open = (/** @type {MouseEvent} */ event) => {
      const isOnLink = event.target instanceof Element && event.target.closest("a");
      if (!isOnLink && getSelection()?.isCollapsed !== false) navigate(address);
    };
    const headers = hit.headers.filter(({ name }) => hit.highlights?.some((one) => one.part === "header" && one.name === name));
    return html`<tr onClick=${open} aria-current=${isCurrent ? "true" : undefined}>
      <td class="hit-time">
        <a href=${address}>${time(hit.timestamp_ms)}</a>
        <small title=${`${hit.topic}, partition ${hit.partition}, offset ${hit.offset}`}>
          ${showsTopic && html`<b>${hit.topic}</b>`}<span>p${hit.partition} · ${hit.offset}</span>
        </small>
      </td>
      <td class="hit-key"><div class="preview">${hit.key ? preview(hit, "key", hit.key) : html`<span class="muted">null</span>`}</div></td>
      <td>
        <div class="preview">
          ${headers.map(({ name, value }) => value && html`<${Badge}>${name}: ${marked(value.integer ?? value.text, 0, 64, spansOf(hit, "header", value, name))}<//> `)}
          ${hit.value ? preview(hit, "value", hit.value) : html`<${Badge}>tombstone<//>`}
        </div>
      </td>
    </tr>`;
  }
}

/**
 * @param {Hit} hit
 * @param {Highlight["part"]} part
 * @param {Data} data
 */
export function preview(hit, part, data) {
  const spans = spansOf(hit, part, data);
  if (data.integer) return integer(data, spans);
  const beyondCut = data.is_truncated && !spans.length && hit.highlights?.find((one) => one.part === part);
  if (beyondCut)
    return html`…
    ${beyondCut.name && `${beyondCut.name}: `}${marked(beyondCut.text, Math.max(0, (beyondCut.spans[0]?.[0] ?? 0) - 40), beyondCut.text.length, beyondCut.spans)}
    …`;
  if (data.format === "binary" && !spans.length) {
    return html`<span class="muted">${hex(bytesOf(data).subarray(0, 48))}${data.size_bytes > 48 && ` … ${bytes(data.size_bytes)}`}</span>`;
  }
  const first = spans[0]?.[0] ?? 0;
  const fieldStart = data.text.lastIndexOf(",", first) + 1;
  const start = first < VISIBLE_LENGTH ? 0 : Math.max(fieldStart, first - 60);
  const end = Math.min(data.text.length, start + PREVIEW_LENGTH);
  return html`${start > 0 && "… "}<${Code}
      text=${data.text}
      isJson=${data.format === "json"}
      isLegible
      spans=${spans}
      start=${start}
      end=${end}
    />`;
}

/**
 * Shows a key or header value as its number. The style sheet adds the type, which a copy thus lacks.
 * @param {Data} data
 * @param {Span[]} spans
 */
export function integer(data, spans) {
  const digits = marked(data.integer ?? "", 0, Infinity, spans);
  return html`<span class="integer json-number" data-type=${`int${8 * data.size_bytes}`} title=${hex(bytesOf(data))}>${digits}</span>`;
}

/**
 * Returns the stored bytes.
 * @param {Data} data
 */
export function bytesOf(data) {
  return data.base64 === undefined ? new TextEncoder().encode(data.text) : Uint8Array.from(atob(data.base64), (byte) => byte.charCodeAt(0));
}

/** @param {Uint8Array} stored */
export function hex(stored) {
  return Array.from(stored, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/** @param {{ missing: Missing[], actions?: Children }} props */
export function MissingRanges({ missing, actions }) {
  if (!missing.length) return null;
  const partitions = new Set(missing.map((range) => `${range.topic}:${range.partition}`)).size;
  const reasons = [...new Set(missing.map((range) => REASONS.get(range.reason) ?? range.reason))].join(". ");
  return html`<${Notice} tone="warning" title=${`Parts of ${plural(partitions, "partition")} were not searched`} actions=${actions}>
    <p>${reasons}. Records in these ranges may match too.</p>
    <details>
      <summary>Show the ranges</summary>
      ${table(
        "Ranges that were not searched",
        missing,
        [
          { title: "Topic", kind: "name", cell: (range) => range.topic },
          { title: "Partition", kind: "number", cell: (range) => range.partition },
          { title: "From offset", kind: "number", cell: (range) => count(range.start_offset) },
          { title: "Before offset", kind: "number", cell: (range) => (range.end_offset === null ? "the end" : count(range.end_offset)) },
          { title: "Reason", cell: (range) => REASONS.get(range.reason) ?? range.reason },
        ],
        10,
      )}
    </details>
  <//>`;
}
