// The Iceberg table of a topic: its state, its columns, and the lines for its readers.

import { useState } from "preact/hooks";
import { call, path } from "../../lib/api.js";
import { age, bytes, count, duration, label, plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { POLL_MS, useForm, useResource } from "../../lib/resource.js";
import { Button, CopyButton, Field, Segments } from "../../ui/controls.js";
import { FormDialog, useDialog } from "../../ui/dialog.js";
import { Card, Empty, Figures, loaded, Notice, Prose, sentence } from "../../ui/page.js";
import { table } from "../../ui/table.js";

/**
 * @typedef {object} Description
 * @property {string} table
 * @property {string} mode
 * @property {string} state
 * @property {string | null} reason
 * @property {string | null} location
 * @property {number} rows
 * @property {number} bad_rows
 * @property {number} files
 * @property {number} bytes
 * @property {number} missed_offsets
 * @property {number | null} behind_offsets
 * @property {number | null} behind_ms
 * @property {number | null} committed_ms
 * @property {{ name: string, type: string }[] | null} columns
 * @property {{ name: string, text: string }[]} readers
 * @property {string[]} warnings
 */

/** @param {{ name: string, mayChange: boolean }} props */
export function TopicTable({ name, mayChange }) {
  const found = useResource(name, (signal) => describe(name, signal), POLL_MS);
  const { dialog, open, close } = useDialog();
  const ask = () => open(html`<${CreateDialog} name=${name} onDone=${found.reload} onClose=${close} />`);
  const empty = html`<${Card}>
    <${Empty}
      icon="schemas"
      title="This topic has no table"
      command=${`chronik-server topic set ${name} chronik.table=append`}
      actions=${mayChange && html`<${Button} kind="primary" icon="plus" onClick=${ask}>Create the table<//>`}
    >
      DuckDB, Spark and Python can query the records of a topic as an Apache Iceberg table.
    <//>
  <//>`;
  return html`${loaded(found, (description) => (description ? html`<${Details} ...${description} />` : empty))} ${dialog}`;
}

/**
 * @param {string} name
 * @param {AbortSignal} signal
 * @returns {Promise<Description | null>}
 */
function describe(name, signal) {
  return call("GET", path`/api/v1/tables/${name}`, { signal }).catch((problem) => {
    if (problem.code === "NO_SUCH_TABLE") return null;
    throw problem;
  });
}

/** @param {Description} it */
function Details(it) {
  return html`<${Notices} ...${it} />
    <${Figures}
      items=${[
        ["State", label(it.state), `${it.mode} table`],
        ["Rows", count(it.rows)],
        ["Bad rows", count(it.bad_rows), it.bad_rows > 0 && html`<code>_error IS NOT NULL</code>`],
        ["Size", bytes(it.bytes), `in ${plural(it.files, "file")}`],
        ["Behind by", duration(it.behind_ms), it.behind_offsets !== null && plural(it.behind_offsets, "offset")],
        ["Last commit", age(it.committed_ms)],
      ]}
    />
    <${Readers} ...${it} />
    ${
      Boolean(it.columns?.length) &&
      html`<${Card} title="Columns">
        ${table("Columns", it.columns ?? [], [
          { title: "Column", kind: "name", cell: (column) => html`<strong>${column.name}</strong>` },
          { title: "Type", kind: "name", cell: (column) => html`<span class="mono">${column.type}</span>` },
        ])}
      <//>`
    }`;
}

/** @param {Description} it */
function Notices(it) {
  return [
    it.reason &&
      html`<${Notice} tone=${it.state === "stopped" ? "bad" : "warning"} title=${`The table is ${it.state}`}>
        <p><${Prose} text=${sentence(it.reason)} /></p>
      <//>`,
    it.missed_offsets > 0 &&
      html`<${Notice} tone="warning" title=${`The table lacks ${plural(it.missed_offsets, "offset")}`}>
        <p>Their records were deleted before the table's writer read them.</p>
      <//>`,
    it.warnings.map((warning) => html`<${Notice} tone="warning" title=${sentence(warning)} />`),
  ];
}

/** @param {Description} it */
function Readers(it) {
  const [chosen, choose] = useState(it.readers[0].name);
  const text = it.readers.find((reader) => reader.name === chosen)?.text ?? "";
  const actions = html`<${Segments}
      label="Reader"
      value=${chosen}
      options=${it.readers.map(({ name }) => [name, name])}
      onChange=${choose}
    />
    <${CopyButton} text=${text} label="Copy the lines" />`;
  return html`<${Card} title="Query" actions=${actions}>
    <pre class="code" tabindex="0">${text}</pre>
    ${it.location && html`<p class="code muted">${`The reader needs access to ${it.location}`}</p>`}
  <//>`;
}

/** @param {{ name: string, onDone: () => void, onClose: () => void }} props */
function CreateDialog({ name, onDone, onClose }) {
  const { values, bind } = useForm({ mode: "append" });
  const create = async () => {
    await call("PATCH", path`/api/v1/topics/${name}`, { body: { configs: { "chronik.table": values.mode } } });
    onDone();
  };
  return html`<${FormDialog} title="Create the table" submit="Create" onSubmit=${create} onClose=${onClose}>
    <${Field}
      label="Mode"
      options=${[
        ["append", "Append: a row for each record"],
        ["upsert", "Upsert: the newest row of each key"],
      ]}
      ...${bind("mode")}
      hint="The table is a copy that starts with the oldest record. It stays when the topic is deleted."
    />
  <//>`;
}
