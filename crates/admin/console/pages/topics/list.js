// The list of topics, and the dialog that creates one.

import { call } from "../../lib/api.js";
import { bytes, count, duration, UNKNOWN } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { useList } from "../../lib/list.js";
import { useForm } from "../../lib/resource.js";
import { link, navigate, replaceQuery } from "../../lib/route.js";
import { useMayChange } from "../../lib/session.js";
import { IN_OFFSETS, lagRecords, topicLink } from "../../ui/cells.js";
import { Badge, Button, Checkbox, Field, Filter } from "../../ui/controls.js";
import { FormDialog, useDialog } from "../../ui/dialog.js";
import { Card, Empty, Header } from "../../ui/page.js";
import { listTable } from "../../ui/table.js";
import { toast } from "../../ui/toast.js";

/** @import { Offset } from "../../lib/format.js" */
/** @import { List } from "../../lib/list.js" */

/**
 * @typedef {object} Topic
 * @property {string} name
 * @property {boolean} is_internal
 * @property {number} partitions
 * @property {number} replication_factor
 * @property {number} offline_partitions
 * @property {number} under_replicated_partitions
 * @property {string | null} cleanup_policy
 * @property {Offset | null} records
 * @property {number | null} records_per_second
 * @property {number | null} disk_bytes
 * @property {number | null} store_bytes
 * @property {number | null} last_record_age_ms
 * @property {Offset | null} lag_records
 * @property {string | null} lag_group
 */

/** @param {{ query: URLSearchParams }} props */
export function TopicsPage({ query }) {
  const [filter, showsInternal] = [query.get("q") ?? "", query.has("internal")];
  /** @type {List<Topic>} */
  const topics = useList("/api/v1/topics", { q: filter, internal: showsInternal }, "name");
  const { dialog, open, close } = useDialog();
  const create =
    useMayChange() &&
    html`<${Button} kind="primary" icon="plus" onClick=${() => open(html`<${CreateDialog} onClose=${close} />`)}>Create topic<//>`;
  const filters = html`<${Filter} label="Filter topics" value=${filter} onChange=${(/** @type {string} */ q) => replaceQuery({ q })} />
    <${Checkbox} checked=${showsInternal} onChange=${(/** @type {boolean} */ internal) => replaceQuery({ internal })}>Internal topics<//>`;
  const empty =
    !filter &&
    html`<${Empty} icon="topics" title="No topics yet" command="chronik-server topic create orders">
      The topics that you may describe appear here. Create one on this page, or in a terminal:
    <//>`;
  return html`<${Header} title="Topics" badges=${topics.data && html`<${Badge}>${count(topics.data.total)}<//>`}>${create}<//>
    <${Card} actions=${filters}>
      ${listTable("Topics", topics, empty, [
        {
          title: "Topic",
          kind: "name",
          sort: "name",
          cell: (topic) => html`<strong>${topicLink(topic.name)}</strong> ${topicBadges(topic)}`,
        },
        {
          title: "Partitions",
          kind: "number",
          sort: "partitions",
          isMinor: true,
          cell: (topic) => html`${count(topic.partitions)} <span class="muted" title="Replicas">× ${topic.replication_factor}</span>`,
        },
        { title: "Records", kind: "number", sort: "records", hint: IN_OFFSETS, cell: (topic) => count(topic.records) },
        { title: "Rate", kind: "number", sort: "records_per_second", isMinor: true, cell: (topic) => rate(topic.records_per_second) },
        { title: "On disk", kind: "number", sort: "disk_bytes", isMinor: true, cell: (topic) => bytes(topic.disk_bytes) },
        { title: "In the store", kind: "number", sort: "store_bytes", isMinor: true, cell: (topic) => storeBytes(topic.store_bytes) },
        { title: "Worst lag", kind: "number", sort: "lag_records", hint: IN_OFFSETS, cell: worstLag },
        {
          title: "Last record",
          kind: "number",
          sort: "last_record_age_ms",
          isMinor: true,
          cell: (topic) => lastRecord(topic.last_record_age_ms),
        },
        {
          title: "Search",
          kind: "actions",
          cell: ({ name }) =>
            html`<${Button}
              kind="quiet"
              icon="search"
              label=${`Search the records of ${name}`}
              href=${link(["records"], { topic: name })}
            />`,
        },
      ])}
    <//>
    ${dialog}`;
}

/** @param {Topic} topic */
export function topicBadges(topic) {
  const { is_internal, cleanup_policy, offline_partitions, under_replicated_partitions } = topic;
  return html`${is_internal && html`<${Badge}>internal<//>`}
  ${cleanup_policy?.includes("compact") && html`<${Badge} tone="info">compacted<//>`}
  ${offline_partitions > 0 && html`<${Badge} tone="bad">${count(offline_partitions)} offline<//>`}
  ${under_replicated_partitions > 0 && html`<${Badge} tone="warning">${count(under_replicated_partitions)} under-replicated<//>`}`;
}

/** @param {number | null} perSecond */
export function rate(perSecond) {
  if (!perSecond) return html`<span class="muted">${perSecond === null ? UNKNOWN : "0/s"}</span>`;
  return `${perSecond < 10 ? Number(perSecond.toPrecision(2)) : count(Math.round(perSecond))}/s`;
}

/** @param {number | null} ageMs */
export function lastRecord(ageMs) {
  if (ageMs === null) return html`<span class="muted">${UNKNOWN}</span>`;
  return ageMs < 2000 ? "just now" : `${duration(Math.round(ageMs / 1000) * 1000)} ago`;
}

/** @param {number | null} size */
export function storeBytes(size) {
  return size ? bytes(size) : html`<span class="muted">${UNKNOWN}</span>`;
}

/** @param {Topic} topic */
function worstLag({ lag_records, lag_group }) {
  if (!lag_records || !lag_group) return lagRecords(lag_records);
  return html`<a href=${link(["groups", lag_group])} title=${`Group ${lag_group}`}>${count(lag_records)}</a>`;
}

/** @param {{ onClose: () => void }} props */
function CreateDialog({ onClose }) {
  const { values, bind } = useForm({ name: "", partitions: "", replicas: "", cleanup: "", retention: "", configs: "" });
  const create = async () => {
    const lines = values.configs
      .split("\n")
      .filter((line) => line.trim())
      .map((line) => line.split("="));
    const configs = {
      "cleanup.policy": values.cleanup || undefined,
      "retention.ms": values.retention || undefined,
      ...Object.fromEntries(lines.map(([name, ...value]) => [name.trim(), value.join("=").trim()])),
    };
    const name = values.name.trim();
    const body = {
      name,
      partitions: Number(values.partitions) || undefined,
      replication_factor: Number(values.replicas) || undefined,
      configs,
    };
    await call("POST", "/api/v1/topics", { body });
    toast(html`Created the topic <strong>${name}</strong>`);
    navigate(link(["topics", name]));
  };
  const policies = [
    ["", "The cluster's default"],
    ["delete", "Delete old records"],
    ["compact", "Keep the last record of each key"],
    ["compact,delete", "Both"],
  ];
  const retentions = [
    ["", "The cluster's default"],
    ["3600000", "1 hour"],
    ["86400000", "1 day"],
    ["604800000", "7 days"],
    ["2592000000", "30 days"],
    ["-1", "For ever"],
  ];
  return html`<${FormDialog} title="Create a topic" submit="Create" onSubmit=${create} onClose=${onClose}>
    <${Field} label="Name" required maxlength="249" ...${bind("name")} />
    <div class="field-row">
      <${Field} label="Partitions" type="number" min="1" placeholder="The cluster's default" ...${bind("partitions")} />
      <${Field} label="Replicas" type="number" min="1" placeholder="The cluster's default" ...${bind("replicas")} />
    </div>
    <div class="field-row">
      <${Field} label="Cleanup" options=${policies} ...${bind("cleanup")} />
      <${Field} label="Retention" options=${retentions} ...${bind("retention")} />
    </div>
    <${Field}
      label="Other configs"
      rows=${3}
      placeholder="chronik.search.enable=true"
      hint="One config in each line."
      ...${bind("configs")}
    />
  <//>`;
}
