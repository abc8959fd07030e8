// The list of groups of all kinds.

import { count, label } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { useList } from "../../lib/list.js";
import { replaceQuery } from "../../lib/route.js";
import { groupLink, groupState, IN_OFFSETS, lagRecords, lagTime, topicLinks } from "../../ui/cells.js";
import { Badge, Filter, Segments } from "../../ui/controls.js";
import { Card, Empty, Header } from "../../ui/page.js";
import { listTable } from "../../ui/table.js";

/** @import { Offset } from "../../lib/format.js" */
/** @import { List } from "../../lib/list.js" */

/**
 * @typedef {object} Group
 * @property {string} name
 * @property {string} type
 * @property {string} state
 * @property {number} coordinator
 * @property {number | null} members
 * @property {string[]} topics
 * @property {number} partitions
 * @property {Offset | null} lag_records
 * @property {number | null} lag_ms
 */

const KINDS = [
  ["", "All"],
  ["classic", "Classic"],
  ["consumer", "Consumer"],
  ["share", "Share"],
  ["streams", "Streams"],
];

/** @param {{ query: URLSearchParams }} props */
export function GroupsPage({ query }) {
  const [filter, kind] = [query.get("q") ?? "", query.get("type") ?? ""];
  /** @type {List<Group & { lag_trend: Offset[] }>} */
  const groups = useList("/api/v1/groups", { q: filter, type: kind }, "name");
  const filters = html`<${Filter} label="Filter groups" value=${filter} onChange=${(/** @type {string} */ q) => replaceQuery({ q })} />
    <${Segments} label="Kind" options=${KINDS} value=${kind} onChange=${(/** @type {string} */ type) => replaceQuery({ type })} />`;
  const empty =
    !filter &&
    !kind &&
    html`<${Empty} icon="groups" title="No groups yet" command="chronik-server consume greetings --group readers">
      A group appears here when a consumer joins it, if you may describe it. Start one in a terminal:
    <//>`;
  return html`<${Header} title="Groups" badges=${groups.data && html`<${Badge}>${count(groups.data.total)}<//>`} />
    <${Card} actions=${filters}>
      ${listTable("Groups", groups, empty, [
        { title: "Group", kind: "name", sort: "name", cell: (group) => html`<strong>${groupLink(group.name)}</strong>` },
        { title: "Kind", sort: "type", isMinor: true, cell: (group) => label(group.type) },
        { title: "State", sort: "state", cell: (group) => groupState(group.state) },
        { title: "Members", kind: "number", sort: "members", isMinor: true, cell: (group) => count(group.members) },
        { title: "Topics", kind: "name", isMinor: true, cell: (group) => topicLinks(group.topics) },
        { title: "Trend", isMinor: true, cell: (group) => sparkline(group.lag_trend.map(Number)) },
        { title: "Lag", kind: "number", sort: "lag_records", hint: IN_OFFSETS, cell: (group) => lagRecords(group.lag_records) },
        { title: "Behind by", kind: "number", cell: (group) => lagTime(group.lag_ms) },
      ])}
    <//>`;
}

/** @param {number[]} samples */
function sparkline(samples) {
  if (samples.length < 2) return null;
  const highest = Math.max(1, ...samples);
  const points = samples.map((lag, index) => `${(80 * index) / (samples.length - 1)},${18 - (16 * lag) / highest}`).join(" ");
  const text = `The lag went from ${count(samples[0])} to ${count(samples.at(-1))}`;
  return html`<svg class="sparkline" viewBox="0 0 80 20" role="img" aria-label=${text}>
    <polygon points=${`0,20 ${points} 80,20`} />
    <polyline points=${points} />
  </svg>`;
}
