// The map of the cluster: sites hold nodes, and a node has a square for each of its replicas.

import { useState } from "preact/hooks";
import { bytes, count, label, plural } from "../../lib/format.js";
import { classes, html } from "../../lib/html.js";
import { usePolled } from "../../lib/list.js";
import { link, navigate } from "../../lib/route.js";
import { Badge, Filter, Status } from "../../ui/controls.js";
import { Card, loaded } from "../../ui/page.js";

/** @import { Page } from "../../lib/list.js" */
/** @import { Resource } from "../../lib/resource.js" */

/**
 * @typedef {object} Node
 * @property {number} id
 * @property {string} state
 * @property {string} stage
 * @property {string | null} raft_role
 * @property {string | null} kafka
 * @property {string | null} version
 * @property {boolean} leads_metadata
 * @property {number} leaders
 * @property {number} replicas
 * @property {number} out_of_sync
 * @property {number | null} log_bytes
 * @property {number | null} disk_total_bytes
 * @property {number | null} disk_free_bytes
 * @property {{ total_bytes: number, free_bytes: number } | null} fullest_disk
 */

/** @typedef {{ name: string, nodes: number[], round_trips_us: Record<string, number> }} Site */
/** @typedef {{ topic: string, partition: number, leader: number | null, replicas: number[], in_sync: number[] }} Partition */

const PARTITIONS_MAX = 1000;
const ROLES = ["leader", "follower", "out-of-sync", "offline"];

/** @param {{ nodes: Node[], sites: Site[] }} props */
export function ClusterMap({ nodes, sites }) {
  const [filter, setFilter] = useState("");
  /** @type {Resource<Page<Partition>>} */
  const found = usePolled("/api/v1/partitions", { q: filter, internal: true, limit: PARTITIONS_MAX });
  const withoutSite = nodes.map((node) => node.id).filter((id) => !sites.some((site) => site.nodes.includes(id)));
  const allSites = [...sites, { name: "", nodes: withoutSite, round_trips_us: {} }].filter((site) => site.nodes.length);
  const tools = html`<${Filter} label="Filter by topic" value=${filter} onChange=${setFilter} />
    <ul class="legend">
      ${ROLES.map((role) => html`<li><i class=${`replica ${role}`} />${role.replaceAll("-", " ")}</li>`)}
    </ul>`;
  return html`<${Card} actions=${tools}>
    ${loaded(
      found,
      ({ items, total }) =>
        html` <div class="sites">
            ${allSites.map(
              (site) =>
                html`<section class=${classes("site", site.name && "named")}>
                  ${
                    site.name &&
                    html`<div class="site-name">
                      <h2>${site.name}</h2>
                      <span class="muted">${roundTrips(site)}</span>
                    </div>`
                  }
                  <div class="site-nodes">
                    ${nodes.filter((node) => site.nodes.includes(node.id)).map((node) => html`<${NodeBox} node=${node} partitions=${items} />`)}
                  </div>
                </section>`,
            )}
          </div>
          ${total > items.length && html`<p class="card-footer muted">${count(items.length)} of ${count(total)} partitions are drawn, those in the worst condition first.</p>`}`,
    )}
  <//>`;
}

/** @param {Node} node */
export function nodeState({ state, stage }) {
  const tone = state === "up" ? "good" : state === "stopping" || state === "waiting" ? "warning" : "bad";
  return html`<${Status} tone=${tone}>${label(state)}${stage !== "member" && `, ${stage}`}<//>`;
}

/** @param {Site} site */
function roundTrips(site) {
  return Object.entries(site.round_trips_us)
    .map(([other, us]) => `${Number((us / 1000).toFixed(1))} ms to ${other}`)
    .join(", ");
}

/** @param {{ node: Node, partitions: Partition[] }} props */
function NodeBox({ node, partitions }) {
  const own = partitions.filter((one) => one.replicas.includes(node.id));
  const roleOf = (/** @type {Partition} */ { leader, in_sync }) =>
    leader === null ? "offline" : leader === node.id ? "leader" : in_sync.includes(node.id) ? "follower" : "out-of-sync";
  const summary = `${plural(node.leaders, "leader")} · ${plural(node.replicas, "replica")}`;
  return html`<div class=${classes("node", node.state !== "up" && "is-down")}>
    <div class="node-name">
      <strong>Node ${node.id}</strong>${node.leads_metadata && html`<${Badge} tone="info">metadata leader<//>`}${nodeState(node)}
    </div>
    <p class="muted">${summary}${node.log_bytes !== null && ` · ${bytes(node.log_bytes)}`}</p>
    <div
      class=${classes("replicas", own.length > 300 && "dense")}
      role="img"
      aria-label=${`${summary}, ${count(node.out_of_sync)} out of sync`}
    >
      ${own.map((one) => html`<i class=${`replica ${roleOf(one)}`} title=${`${one.topic}-${one.partition}`} onClick=${() => navigate(link(["topics", one.topic]))} />`)}
    </div>
  </div>`;
}
