// The cluster: its verdict with advice, its nodes, moves and open transactions.

import { bytes, count, duration, label, plural, UNKNOWN } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { useList, usePolled } from "../../lib/list.js";
import { topicLink, topicLinks } from "../../ui/cells.js";
import { Badge, Meter } from "../../ui/controls.js";
import { Icon } from "../../ui/icons.js";
import { Card, Empty, Figures, Header, loaded, Notice, Prose, sentence, Tabs } from "../../ui/page.js";
import { listTable, table } from "../../ui/table.js";
import { ClusterMap, nodeState } from "./map.js";

/** @import { Offset } from "../../lib/format.js" */
/** @import { List } from "../../lib/list.js" */
/** @import { Resource } from "../../lib/resource.js" */
/** @import { Node, Site } from "./map.js" */

/**
 * @typedef {object} Status
 * @property {string} verdict
 * @property {string} cluster_id
 * @property {{ state: string, next_step: string | null } | null} upgrade
 * @property {{ leader: number | null, term: number | null }} metadata
 * @property {{ stopped: boolean, lag_ms: number | null, oldest_point: string | null, checked: string | null } | null} backup
 * @property {number} topics
 * @property {number} partitions
 * @property {number} offline_partitions
 * @property {number} under_replicated_partitions
 * @property {{ code: string, severity: string, title: string, fix: string, examples: string[] }[]} problems
 * @property {Node[]} nodes
 * @property {Site[]} sites
 * @property {{ address: string, why: string }[]} not_reached
 */

/**
 * @typedef {object} Move
 * @property {string} topic
 * @property {number} partition
 * @property {number[]} from
 * @property {number[]} to
 * @property {number | null} total_bytes
 * @property {number | null} left_bytes
 */

/**
 * @typedef {object} Transaction
 * @property {string} transactional_id
 * @property {Offset} producer_id
 * @property {string} state
 * @property {number | null} age_ms
 * @property {number} timeout_ms
 * @property {{ topic: string, partition: number }[]} partitions
 */

/** @param {{ query: URLSearchParams }} props */
export function ClusterPage({ query }) {
  /** @type {Resource<Status>} */
  const found = usePolled("/api/v1/cluster/status");
  /** @type {List<Move>} */
  const moves = useList("/api/v1/moves");
  /** @type {List<Transaction>} */
  const transactions = useList("/api/v1/transactions");
  const tab = query.get("tab") ?? "map";
  return html`<${Header} title="Cluster" badges=${found.data && html`<code class="muted">${found.data.cluster_id}</code>`} /> ${loaded(
      found,
      (status) =>
        html` <${found.problem ? OutdatedVerdict : Verdict} status=${status} />
          <${Figures}
            items=${[
              [
                "Nodes up",
                `${status.nodes.filter((node) => node.state === "up").length} of ${status.nodes.length}`,
                status.sites.length > 0 && `in ${plural(status.sites.length, "site")}`,
              ],
              ["Partitions", count(status.partitions), `of ${plural(status.topics, "topic")}`],
              ["Offline", alarming(status.offline_partitions), "partitions"],
              ["Under-replicated", alarming(status.under_replicated_partitions), "partitions"],
              [
                "Metadata leader",
                status.metadata.leader === null ? "None" : `Node ${status.metadata.leader}`,
                status.metadata.term !== null && `term ${status.metadata.term}`,
              ],
              status.backup !== null && [
                "Backup lag",
                status.backup.stopped ? html`<span class="late">Stopped</span>` : duration(status.backup.lag_ms),
                status.backup.oldest_point && `reaches back ${duration(Date.now() - Date.parse(status.backup.oldest_point))}`,
              ],
              status.backup !== null && [
                "Backup checked",
                status.backup.checked ? `${duration(Math.max(0, Date.now() - Date.parse(status.backup.checked)))} ago` : "Not yet",
              ],
            ]}
          />
          <${Tabs}
            current=${tab}
            tabs=${[
              ["map", "Map"],
              ["nodes", "Nodes", status.nodes.length],
              ["moves", "Moves", moves.data?.total],
              ["transactions", "Open transactions", transactions.data?.total],
            ]}
          />
          ${tab === "map" && html`<${ClusterMap} nodes=${status.nodes} sites=${status.sites} />`}
          ${tab === "nodes" && html`<${Card}>${nodeTable(status.nodes)}<//>`} ${tab === "moves" && html`<${Card}>${moveTable(moves)}<//>`}
          ${tab === "transactions" && html`<${Card}>${transactionTable(transactions)}<//>`}`,
    )}`;
}

/** @param {number} partitions */
function alarming(partitions) {
  return html`<span class=${partitions ? "late" : ""}>${count(partitions)}</span>`;
}

/** @param {string} severity A verdict, or the severity of a problem. */
function toneOf(severity) {
  return { HEALTHY: "good", NOTE: "info", DEGRADED: "warning" }[severity.toUpperCase()] ?? "bad";
}

/** @param {{ status: Status }} props */
function OutdatedVerdict({ status }) {
  return html`<section class="card verdict warning">
    <div class="verdict-head">
      <${Icon} name="warning" />
      <div>
        <h2>Unknown</h2>
        <p>The status cannot be read. The figures below are from the last answer, whose verdict was: ${label(status.verdict)}.</p>
      </div>
    </div>
  </section>`;
}

/** @param {{ status: Status }} props */
function Verdict({ status: { verdict, problems, upgrade, not_reached } }) {
  const lacksLink = problems.some((problem) => problem.code === "SITE_WITHOUT_LINK");
  const tone = lacksLink && verdict === "HEALTHY" ? "warning" : toneOf(verdict);
  const meaning = {
    good: "The cluster serves its clients, and needs no repair.",
    warning: "The cluster serves its clients, but needs attention.",
  }[tone];
  const notes = problems.filter((problem) => problem.severity === "NOTE");
  const foldsNotes = notes.length > 2 && !lacksLink;
  return html`<section class=${`card verdict ${tone}`}>
      <div class="verdict-head">
        <${Icon} name=${tone} />
        <div>
          <h2>${label(verdict)}${lacksLink && ", with no copy of a remote site"}</h2>
          <p>${meaning ?? "Some requests of clients fail."}</p>
        </div>
      </div>
      ${problemList(foldsNotes ? problems.filter((problem) => problem.severity !== "NOTE") : problems)}
      ${
        foldsNotes &&
        html`<details>
          <summary>${plural(notes.length, "note")}</summary>
          ${problemList(notes)}
        </details>`
      }
    </section>
    ${
      upgrade?.next_step &&
      html`<${Notice} tone="info" title=${`Upgrade: ${label(upgrade.state)}`}
        ><p><${Prose} text=${sentence(upgrade.next_step)} /></p
      ><//>`
    }
    ${not_reached.map(
      ({ address, why }) =>
        html`<${Notice} tone="warning" title=${`No figures from ${address}`}
          ><p><${Prose} text=${`The node ${why}`} /></p
        ><//>`,
    )}`;
}

/** @param {Status["problems"]} problems */
function problemList(problems) {
  const items = problems.map(
    ({ severity, title, fix, examples }) =>
      html`<li>
        <${Badge} tone=${toneOf(severity)}>${label(severity)}<//>
        <div>
          <strong>${sentence(title)}</strong>
          ${examples.some((example) => !title.includes(example)) && html`<p class="muted">${examples.join(", ")}</p>`}
          <p><${Prose} text=${sentence(fix)} /></p>
        </div>
      </li>`,
  );
  return (
    items.length > 0 &&
    html`<ul class="problems">
      ${items}
    </ul>`
  );
}

/** @param {Node[]} nodes */
function nodeTable(nodes) {
  const disk = (/** @type {Node} */ node) => {
    const total = node.fullest_disk?.total_bytes ?? node.disk_total_bytes;
    const free = node.fullest_disk?.free_bytes ?? node.disk_free_bytes;
    if (!total || free === null) return UNKNOWN;
    const used = 1 - free / total;
    const text = `${bytes(free)} free${node.fullest_disk ? " on the fullest" : ""}`;
    return html`${text} <${Meter} fraction=${used} tone=${used > 0.9 ? "warning" : "info"} />`;
  };
  return table("Nodes", nodes, [
    { title: "Node", cell: (node) => html`<strong>${node.id}</strong>` },
    { title: "State", cell: nodeState },
    { title: "Address", kind: "name", isMinor: true, cell: (node) => node.kafka ?? UNKNOWN },
    {
      title: "Metadata",
      isMinor: true,
      cell: (node) => (node.leads_metadata ? html`<${Badge} tone="info">leader<//>` : (node.raft_role ?? UNKNOWN)),
    },
    { title: "Version", isMinor: true, cell: (node) => node.version ?? UNKNOWN },
    { title: "Leaders", kind: "number", cell: (node) => count(node.leaders) },
    { title: "Replicas", kind: "number", cell: (node) => count(node.replicas) },
    { title: "Out of sync", kind: "number", cell: (node) => alarming(node.out_of_sync) },
    { title: "Logs", kind: "number", isMinor: true, cell: (node) => bytes(node.log_bytes) },
    { title: "Disk", kind: "number", isMinor: true, cell: disk },
  ]);
}

/** @param {List<Move>} moves */
function moveTable(moves) {
  const empty = html`<${Empty} icon="arrow" title="No partition is moving" command="chronik-server cluster rebalance --dry-run">
    Partitions move when a node joins or leaves. This command shows whether they are spread evenly:
  <//>`;
  const progress = (/** @type {Move} */ { total_bytes: total, left_bytes: left }) => {
    if (total === null || left === null) return UNKNOWN;
    const fraction = total ? 1 - left / total : 1;
    return html`${Math.floor(100 * fraction)} % <${Meter} fraction=${fraction} />`;
  };
  return listTable("Moves", moves, empty, [
    { title: "Topic", kind: "name", cell: (move) => topicLink(move.topic) },
    { title: "Partition", kind: "number", cell: (move) => move.partition },
    { title: "From nodes", cell: (move) => move.from.join(", ") },
    { title: "To nodes", cell: (move) => move.to.join(", ") },
    { title: "Left to copy", kind: "number", isMinor: true, cell: (move) => `${bytes(move.left_bytes)} of ${bytes(move.total_bytes)}` },
    { title: "Progress", kind: "number", cell: progress },
  ]);
}

/** @param {List<Transaction>} transactions */
function transactionTable(transactions) {
  const empty = html`<${Empty} icon="check" title="No transaction is open"
    >An open transaction holds back searches, and consumers that read only committed records.<//
  >`;
  return listTable("Open transactions", transactions, empty, [
    { title: "Transactional id", kind: "name", cell: (one) => html`<strong>${one.transactional_id}</strong>` },
    { title: "State", cell: (one) => label(one.state) },
    { title: "Producer", kind: "number", isMinor: true, cell: (one) => one.producer_id },
    { title: "Topics", kind: "name", isMinor: true, cell: (one) => topicLinks([...new Set(one.partitions.map(({ topic }) => topic))]) },
    { title: "Partitions", kind: "number", isMinor: true, cell: (one) => count(one.partitions.length) },
    { title: "Open for", kind: "number", cell: (one) => duration(one.age_ms) },
    { title: "Timeout", kind: "number", isMinor: true, cell: (one) => duration(one.timeout_ms) },
  ]);
}
