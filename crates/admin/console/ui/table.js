// Tables. They are functions and not templates, so that the types of their columns are checked against their rows.

import { useState } from "preact/hooks";
import { count } from "../lib/format.js";
import { classes, html } from "../lib/html.js";
import { PAGE_ROWS } from "../lib/list.js";
import { Button } from "./controls.js";
import { Icon } from "./icons.js";
import { loaded, Notice, sentence } from "./page.js";

/** @import { Children } from "../lib/html.js" */
/** @import { List, Paging } from "../lib/list.js" */

/**
 * @template T
 * @typedef {object} Column
 * @property {string} title
 * @property {string} [hint] The tooltip of the title.
 * @property {(row: T) => Children} cell
 * @property {string} [sort] The key by which the node sorts.
 * @property {"number" | "actions" | "name"} [kind] A number is aligned right; a name may wrap; actions hide their title.
 * @property {boolean} [isMinor] A narrow window hides the column.
 */

/**
 * Shows a page of one of the node's lists, or `empty` if the list has no rows.
 * @template T
 * @param {string} label
 * @param {List<T>} list
 * @param {Children} empty
 * @param {(Column<T> | false)[]} columns
 */
export function listTable(label, list, empty, columns) {
  return loaded(
    list,
    ({ items, total, warnings = [] }) =>
      html` ${warnings.map((warning) => html`<${Notice} tone="warning" title=${sentence(warning)} />`)}
      ${total === 0 && empty ? empty : html`<${Table} label=${label} rows=${items} total=${total} paging=${list} columns=${columns.filter(Boolean)} />`}`,
  );
}

/**
 * Shows rows that the page has in full.
 * @template T
 * @param {string} label
 * @param {T[]} rows
 * @param {(Column<T> | false)[]} columns
 * @param {number} [pageRows]
 */
export function table(label, rows, columns, pageRows = PAGE_ROWS) {
  return html`<${PagedRows} label=${label} rows=${rows} pageRows=${pageRows} columns=${columns.filter(Boolean)} />`;
}

/** @param {{ rows: unknown[], pageRows: number }} props */
function PagedRows({ rows, pageRows, ...rest }) {
  const [wanted, setFirst] = useState(0);
  const first = wanted < rows.length ? wanted : 0;
  return html`<${Table}
    rows=${rows.slice(first, first + pageRows)}
    total=${rows.length}
    pageRows=${pageRows}
    paging=${{ first, setFirst }}
    ...${rest}
  />`;
}

/**
 * @template T
 * @param {{ label: string, rows: T[], total: number, pageRows?: number, paging: Paging, columns: Column<T>[] }} props
 */
function Table({ label, rows, total, pageRows = PAGE_ROWS, paging, columns }) {
  const { first, setFirst } = paging;
  const styleOf = (/** @type {Column<T>} */ column) => classes(column.kind && `is-${column.kind}`, column.isMinor && "minor");

  const heading = (/** @type {Column<T>} */ column) => {
    const { title, kind, sort } = column;
    const order = sort && { [sort]: "ascending", [`-${sort}`]: "descending" }[paging.sort ?? ""];
    const descends = order ? order === "ascending" : kind === "number";
    const text = kind === "actions" ? html`<span class="hidden-label">${title}</span>` : title;
    const arrow = order && html`<${Icon} name=${order === "ascending" ? "up" : "down"} />`;
    return html`<th scope="col" class=${styleOf(column)} aria-sort=${order} title=${column.hint}>
      ${sort ? html`<button type="button" onClick=${() => paging.setSort?.(descends ? `-${sort}` : sort)}>${text}${arrow}</button>` : text}
    </th>`;
  };

  return html`<div class="table-scroll" tabindex="0" role="group" aria-label=${label}>
      <table aria-label=${label}>
        <thead>
          <tr>
            ${columns.map(heading)}
          </tr>
        </thead>
        <tbody>
          ${rows.map(
            (row) =>
              html`<tr>
                ${columns.map((column) => html`<td class=${styleOf(column)}>${column.cell(row)}</td>`)}
              </tr>`,
          )}
        </tbody>
      </table>
    </div>
    ${total === 0 && html`<p class="card-footer muted">No row matches the filter.</p>`}
    ${
      (total > pageRows || first > 0) &&
      html`<div class="card-footer">
        <span class="muted">${count(Math.min(total, first + 1))} to ${count(Math.min(total, first + pageRows))} of ${count(total)}</span>
        <div class="actions">
          <${Button} disabled=${first === 0} onClick=${() => setFirst(first - pageRows)}>Previous<//>
          <${Button} disabled=${first + pageRows >= total} onClick=${() => setFirst(first + pageRows)}>Next<//>
        </div>
      </div>`
    }`;
}
