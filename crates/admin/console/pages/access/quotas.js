// The quotas of users, client ids and addresses.

import { call } from "../../lib/api.js";
import { bytes, count, UNKNOWN } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { useList } from "../../lib/list.js";
import { useForm } from "../../lib/resource.js";
import { useMayChange } from "../../lib/session.js";
import { Button, Field } from "../../ui/controls.js";
import { DeleteDialog, FormDialog, useDialog } from "../../ui/dialog.js";
import { Card, Empty } from "../../ui/page.js";
import { listTable } from "../../ui/table.js";
import { toast } from "../../ui/toast.js";

/** @import { List } from "../../lib/list.js" */
/** @import { Column } from "../../ui/table.js" */

/**
 * In an entity, null is the default of that type.
 * @typedef {object} Quota
 * @property {Record<string, string | null>} entity
 * @property {Record<string, number>} limits
 */

/** @type {Record<string, string>} */
const PARTS = { user: "User", client_id: "Client id", ip: "Address" };

/** @type {{ name: string, title: string, unit: string, show: (value: number) => string }[]} */
const LIMITS = [
  { name: "producer_byte_rate", title: "Produce", unit: "bytes a second", show: (value) => `${bytes(value)}/s` },
  { name: "consumer_byte_rate", title: "Fetch", unit: "bytes a second", show: (value) => `${bytes(value)}/s` },
  { name: "request_percentage", title: "Request time", unit: "% of a thread", show: (value) => `${count(value)} %` },
  { name: "controller_mutation_rate", title: "Partition changes", unit: "a second", show: (value) => `${count(value)}/s` },
  { name: "connection_creation_rate", title: "Connections", unit: "a second", show: (value) => `${count(value)}/s` },
];

export function Quotas() {
  /** @type {List<Quota>} */
  const quotas = useList("/api/v1/quotas");
  const { dialog, open, close } = useDialog();
  const mayChange = useMayChange();
  const edit = (/** @type {Quota | undefined} */ quota) =>
    open(html`<${QuotaDialog} quota=${quota} onDone=${quotas.reload} onClose=${close} />`);
  const askToDelete = (/** @type {Quota} */ { entity, limits }) => {
    const remove = async () => {
      await call("PATCH", "/api/v1/quotas", {
        body: { entity, limits: Object.fromEntries(Object.keys(limits).map((name) => [name, null])) },
      });
      toast("Deleted the quota");
      quotas.reload();
    };
    open(
      html`<${DeleteDialog} title="Delete the quota" onSubmit=${remove} onClose=${close}
        >This removes all limits of: ${entityText(entity)}.<//
      >`,
    );
  };
  const empty = html`<${Empty} icon="access" title="No quotas yet"
    >A quota slows down a user, a client id or an address that exceeds it.<//
  >`;
  /** @type {Column<Quota>[]} */
  const limitColumns = LIMITS.map(({ name, title, show }, index) => ({
    title,
    kind: "number",
    isMinor: index > 1,
    cell: ({ limits }) => (name in limits ? show(limits[name]) : html`<span class="muted">${UNKNOWN}</span>`),
  }));
  return html`<${Card}
      title="Quotas"
      note="Each node applies them by itself."
      actions=${mayChange && html`<${Button} kind="primary" icon="plus" onClick=${() => edit(undefined)}>Set quota<//>`}
    >
      ${listTable("Quotas", quotas, empty, [
        { title: "Applies to", kind: "name", cell: (quota) => html`<strong>${entityText(quota.entity)}</strong>` },
        ...limitColumns,
        mayChange && {
          title: "Change",
          kind: "actions",
          cell: (quota) =>
            html`<${Button}
                kind="quiet"
                icon="edit"
                label=${`Change the quota of ${entityText(quota.entity)}`}
                onClick=${() => edit(quota)}
              />
              <${Button}
                kind="quiet"
                icon="trash"
                label=${`Delete the quota of ${entityText(quota.entity)}`}
                onClick=${() => askToDelete(quota)}
              />`,
        },
      ])}
    <//>
    ${dialog}`;
}

/** @param {Quota["entity"]} entity */
function entityText(entity) {
  const parts = Object.keys(PARTS).filter((part) => part in entity);
  return parts.map((part) => (entity[part] === null ? `Each ${PARTS[part].toLowerCase()}` : `${PARTS[part]} ${entity[part]}`)).join(" · ");
}

/** @param {{ quota?: Quota, onDone: () => void, onClose: () => void }} props */
function QuotaDialog({ quota, onDone, onClose }) {
  /** @type {Record<string, string>} */
  const initial = {
    parts: "user",
    user: "",
    client_id: "",
    ip: "",
    ...Object.fromEntries(LIMITS.map(({ name }) => [name, String(quota?.limits[name] ?? "")])),
  };
  const { values, bind } = useForm(initial);
  const entity = quota?.entity ?? Object.fromEntries(values.parts.split(" ").map((part) => [part, values[part].trim() || null]));
  const offered = LIMITS.filter(({ name }) => (name === "connection_creation_rate") === "ip" in entity);
  const changed = offered.filter(({ name }) => values[name] !== initial[name]);
  const save = async () => {
    const limits = Object.fromEntries(changed.map(({ name }) => [name, values[name] === "" ? null : Number(values[name])]));
    await call("PATCH", "/api/v1/quotas", { body: { entity, limits } });
    toast("Saved the quota");
    onDone();
  };
  const kinds = [
    ["user", "A user"],
    ["client_id", "A client id"],
    ["user client_id", "A user with a client id"],
    ["ip", "An address"],
  ];
  return html`<${FormDialog}
    title=${quota ? entityText(entity) : "Set a quota"}
    submit="Save"
    isIncomplete=${!changed.length}
    onSubmit=${save}
    onClose=${onClose}
  >
    ${
      !quota &&
      html`<${Field} label="Applies to" options=${kinds} ...${bind("parts")} />
        <div class="field-row">
          ${Object.keys(entity).map((part) => html`<${Field} key=${part} label=${PARTS[part]} placeholder="Each without a quota of its own" ...${bind(part)} />`)}
        </div>`
    }
    <div class="field-row">
      ${offered.map(({ name, title, unit }) => html`<${Field} key=${name} label=${`${title} (${unit})`} type="number" min="0" step="any" placeholder="No limit" ...${bind(name)} />`)}
    </div>
  <//>`;
}
