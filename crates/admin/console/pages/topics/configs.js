// The configs of a topic against their defaults.

import { useState } from "preact/hooks";
import { call } from "../../lib/api.js";
import { bytes, duration, UNKNOWN } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { usePolled } from "../../lib/list.js";
import { useForm } from "../../lib/resource.js";
import { Badge, Button, Checkbox, Field, Filter, passes } from "../../ui/controls.js";
import { FormDialog, useDialog } from "../../ui/dialog.js";
import { Card, loaded, Prose } from "../../ui/page.js";
import { table } from "../../ui/table.js";
import { toast } from "../../ui/toast.js";

/** @import { Resource } from "../../lib/resource.js" */

/**
 * @typedef {object} Config
 * @property {string} name
 * @property {string | null} value
 * @property {string} source
 * @property {string | null} default
 * @property {boolean} is_read_only
 * @property {string | null} documentation
 */

/** The node lists these only when they are set. */
const UNLISTED = ["chronik.leader.datacenter", "chronik.schema.validate", "chronik.search.enable"];

/** @param {{ target: string, mayChange: boolean }} props */
export function Configs({ target, mayChange }) {
  /** @type {Resource<{ items: Config[] }>} */
  const configs = usePolled(`${target}/configs`);
  const [filter, setFilter] = useState("");
  const [onlyOwn, setOnlyOwn] = useState(false);
  const { dialog, open, close } = useDialog();
  const edit = (/** @type {Config | undefined} */ config) =>
    open(html`<${EditDialog} target=${target} config=${config} onDone=${configs.reload} onClose=${close} />`);
  const filters = html`<${Filter} label="Filter configs" value=${filter} onChange=${setFilter} />
    <div class="actions">
      <${Checkbox} checked=${onlyOwn} onChange=${setOnlyOwn}>Only those set on the topic<//>
      ${mayChange && html`<${Button} icon="plus" onClick=${() => edit(undefined)}>Set a config<//>`}
    </div>`;
  return html`<${Card} actions=${filters}>
      ${loaded(configs, ({ items }) => {
        const rows = items
          .filter((one) => passes(filter, one.name) && (!onlyOwn || isOwn(one)))
          .sort((a, b) => Number(isOwn(b)) - Number(isOwn(a)));
        return table(
          "Configs",
          rows,
          [
            { title: "Config", kind: "name", cell: (one) => html`<code title=${one.documentation}>${one.name}</code>` },
            {
              title: "Value",
              kind: "name",
              cell: (one) => (isOwn(one) ? html`<strong>${shown(one.name, one.value)}</strong>` : shown(one.name, one.value)),
            },
            { title: "Default", kind: "name", isMinor: true, cell: (one) => isOwn(one) && shown(one.name, one.default) },
            {
              title: "Source",
              isMinor: true,
              cell: (one) => (isOwn(one) ? html`<${Badge} tone="info">topic<//>` : html`<span class="muted">${one.source}</span>`),
            },
            mayChange && {
              title: "Change",
              kind: "actions",
              cell: (one) =>
                !one.is_read_only && html`<${Button} kind="quiet" icon="edit" label=${`Change ${one.name}`} onClick=${() => edit(one)} />`,
            },
          ],
          100,
        );
      })}
    <//>
    ${dialog}`;
}

/** @param {Config} config */
function isOwn(config) {
  return config.source === "topic";
}

/**
 * @param {string} name
 * @param {string | null} value
 */
function shown(name, value) {
  if (!value) return html`<span class="muted">${UNKNOWN}</span>`;
  const units = inUnits(name, value);
  return units ? html`${value} <span class="muted">(${units})</span>` : value;
}

/**
 * Returns a size or a time in the unit that suits it, and nothing for other configs.
 * @param {string} name
 * @param {string} value
 */
function inUnits(name, value) {
  const format = name.endsWith(".ms") ? duration : name.endsWith(".bytes") ? bytes : undefined;
  if (format && (value === "9223372036854775807" || value === "-1")) return "no limit";
  return format && Number(value) >= 1000 ? format(Number(value)) : "";
}

/** @param {{ target: string, config?: Config, onDone: () => void, onClose: () => void }} props */
function EditDialog({ target, config, onDone, onClose }) {
  const { values, bind } = useForm({ name: config?.name ?? "", value: config?.value ?? "" });
  const name = values.name.trim();
  const [usesDefault, setUsesDefault] = useState(false);
  const save = async () => {
    await call("PATCH", target, { body: { configs: { [name]: usesDefault ? null : values.value.trim() } } });
    toast(html`Changed <strong>${name}</strong>`);
    onDone();
  };
  return html`<${FormDialog} title=${config?.name ?? "Set a config"} submit="Save" onSubmit=${save} onClose=${onClose}>
    ${!config && html`<${Field} label="Name" class="mono" required suggestions=${UNLISTED} ...${bind("name")} />`}
    ${config?.documentation && html`<p class="muted"><${Prose} text=${config.documentation} /></p>`}
    <${Field} label="Value" class="mono" disabled=${usesDefault} hint=${inUnits(name, values.value)} ...${bind("value")} />
    ${config && isOwn(config) && html`<${Checkbox} checked=${usesDefault} onChange=${setUsesDefault}><span>Return to the default: ${shown(name, config.default)}</span><//>`}
  <//>`;
}
