// The histogram and the facets of a search.

import { useMemo } from "preact/hooks";
import { compact, count, duration, plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { textOf } from "../../lib/resource.js";
import { Chart } from "../../ui/chart.js";
import { Button, Select } from "../../ui/controls.js";

/** @import { Facet, Histogram } from "./search.js" */

const BARS_MIN = 24;
const BARS_MAX = 400;
const FACET_VALUES = 6;

/** @param {{ histogram: Histogram, onSelect: (fromMs: number, toMs: number) => void }} props */
export function TimeHistogram({ histogram, onSelect }) {
  const { intervalMs, points } = useMemo(() => withEmptyBars(histogram), [histogram]);
  return html`<${Chart}
    label=${`Records per ${duration(intervalMs)}`}
    points=${points}
    barMs=${intervalMs}
    height=${116}
    onSelect=${onSelect}
    describe=${(/** @type {number} */ records) => `${plural(records, "record")} in ${duration(intervalMs)}`}
  />`;
}

/**
 * Adds the empty bars that the node leaves out, and some on both sides of very few.
 * @param {Histogram} histogram
 */
function withEmptyBars({ interval_ms, bars }) {
  const [first, last] = [bars[0].start_ms, bars[bars.length - 1].start_ms];
  const given = interval_ms ?? 1000;
  const intervalMs = given * Math.ceil(((last - first) / given + 1) / BARS_MAX);
  const length = Math.floor((last - first) / intervalMs) + 1;
  const margin = Math.ceil(Math.max(0, BARS_MIN - length) / 2);
  /** @type {[number, number][]} */
  const points = Array.from({ length: length + 2 * margin }, (_, index) => [first + (index - margin) * intervalMs, 0]);
  for (const bar of bars) points[margin + Math.floor((bar.start_ms - first) / intervalMs)][1] += bar.count;
  return { intervalMs, points };
}

/**
 * @param {{ names: string[], facets?: Facet[], offered: string[], onChange: (names: string[]) => void, onNarrow: (condition: string) => void }} props
 */
export function Facets({ names, facets = [], offered, onChange, onNarrow }) {
  const others = [...new Set(["key", "partition", ...offered])].filter((name) => !names.includes(name));
  return html`<aside class="facets" aria-label="Facets">
    ${names.map(
      (name, index) =>
        html`<section key=${name}>
          <div class="facet-name">
            <h2>${name}</h2>
            <${Button}
              kind="quiet"
              icon="close"
              label=${`Remove the facet ${name}`}
              onClick=${() => onChange(names.filter((one) => one !== name))}
            />
          </div>
          ${facets[index] ? html`<${Values} facet=${facets[index]} onNarrow=${onNarrow} />` : html`<p class="hint">Counting…</p>`}
        </section>`,
    )}
    <${Select}
      aria-label="Add a facet"
      value=""
      options=${[["", "Add a facet…"], ...others]}
      onChange=${(/** @type {Event} */ event) => onChange([...names, textOf(event)])}
    />
  </aside>`;
}

/** @param {{ facet: Facet, onNarrow: (condition: string) => void }} props */
function Values({ facet, onNarrow }) {
  const shown = facet.values.slice(0, FACET_VALUES).map((one) => ({ ...one, value: one.integer ?? one.value }));
  const rest = facet.values.slice(FACET_VALUES).reduce((total, one) => total + one.count, facet.other_count);
  if (!shown.length) return html`<p class="hint">No record has this field.</p>`;
  return html`<ul>
      ${shown.map(
        ({ value, count: records, query }) =>
          html`<li>
            <button type="button" class="facet-value" title=${`${value}: ${count(records)}`} onClick=${() => onNarrow(query)}>
              <i style=${{ width: `${(100 * records) / shown[0].count}%` }} />
              <span>${value === "" ? "(empty)" : value}</span><b>${compact(records)}</b>
            </button>
            <${Button} kind="quiet" icon="minus" label=${`Exclude ${value}`} onClick=${() => onNarrow(`NOT ${query}`)} />
          </li>`,
      )}
    </ul>
    ${rest > 0 && html`<p class="hint">${compact(rest)} with other values</p>`}`;
}
