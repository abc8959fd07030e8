// The links from other clusters, and the state of each of their topics.

import { bytes, count, duration, plural, UNKNOWN } from "../lib/format.js";
import { html } from "../lib/html.js";
import { usePolled } from "../lib/list.js";
import { replaceQuery } from "../lib/route.js";
import { lagRecords, lagTime, topicLink } from "../ui/cells.js";
import { Badge, Filter, passes, Segments, Status } from "../ui/controls.js";
import { Card, Empty, Header, loaded, Notice, Prose, sentence } from "../ui/page.js";
import { table } from "../ui/table.js";

/** @import { Resource } from "../lib/resource.js" */
/** @import { Tone } from "../ui/controls.js" */

/**
 * @typedef {object} Link
 * @property {string} name
 * @property {string[]} bootstrap
 * @property {string} state
 * @property {string | null} detail
 * @property {string | null} source_cluster_id
 * @property {number} copied_bytes
 * @property {string[]} notes
 */

/**
 * @typedef {object} Topic
 * @property {string} name
 * @property {string} link
 * @property {string | null} source_topic
 * @property {string} state
 * @property {string} phase
 * @property {string | null} detail
 * @property {string | null} fix
 * @property {string | null} obstacle
 * @property {number} partitions
 * @property {number | null} lag_records
 * @property {number | null} lag_seconds
 * @property {number | null} silence_seconds
 * @property {number} missed_offsets
 */

/** @typedef {{ links: Link[], topics: Topic[], silent_nodes: number[] }} Links */

/**
 * Every other state is a trouble that stops the copy.
 * @type {Record<string, Tone>}
 */
const TONES = {
  UP: "good",
  COPYING: "good",
  STARTING: "neutral",
  NOT_COPIED: "neutral",
  PAUSED: "neutral",
  PROMOTED: "neutral",
  FAILED_OVER: "neutral",
  PROMOTING: "info",
  REVERSIBLE: "info",
  STALE: "warning",
  OVERTAKEN: "warning",
  SHORTENED: "warning",
  OPEN_TRANSACTION: "warning",
  SOURCE_CLOSED: "bad",
};

/** @type {Record<string, (topic: Topic) => boolean>} */
const VIEWS = { trouble: isInTrouble, mirrors: isMirror, opened: isOpened };
const VIEW_TITLES = [
  ["", "All"],
  ["trouble", "In trouble"],
  ["mirrors", "Mirrors"],
  ["opened", "Opened"],
];

/** After a longer silence, the source's last answer says little about its end. */
const SILENT_SECONDS = 5;

/** @param {{ query: URLSearchParams }} props */
export function LinksPage({ query }) {
  /** @type {Resource<Links>} */
  const found = usePolled("/api/v1/links");
  const overview = (/** @type {Links} */ { links, topics, silent_nodes }) => {
    if (links.length === 0 && topics.length === 0) return [silentNodes(silent_nodes), html`<${NoLinks} />`];
    return [
      silentNodes(silent_nodes),
      links.length > 0 && html`<${Card}>${linkTable(links, topics)}<//>`,
      links.map(omissions),
      html`<${Topics} topics=${topics} query=${query} />`,
    ];
  };
  return html`<${Header} title="Links" badges=${found.data && html`<${Badge}>${count(found.data.links.length)}<//>`} />
    ${loaded(found, overview)}`;
}

function NoLinks() {
  return html`<${Card}>
    <${Empty} icon="link" title="No links yet" command="chronik-server link check --source HOST:PORT">
      A link copies topics, group offsets, ACLs and quotas from another Chronik or Kafka cluster, and keeps their offsets. Add it to the
      file of every node, as <code>[cluster.datacenters.links.NAME]</code>. This command shows whether a cluster can be a source:
    <//>
  <//>`;
}

/** @param {number[]} nodes */
function silentNodes(nodes) {
  return (
    nodes.length > 0 &&
    html`<${Notice} tone="warning" title=${`No figures from ${nodes.length > 1 ? "nodes" : "node"} ${nodes.join(", ")}`}>
      <p>The lag of a topic is unknown while the leader of one of its partitions does not answer.</p>
    <//>`
  );
}

/** @param {Link} link */
function omissions({ name, notes }) {
  return (
    notes.length > 0 &&
    html`<${Notice} tone="info" title=${`The link ${name} does not copy everything`}>
      ${notes.map((note) => html`<p>${sentence(note)}</p>`)}
    <//>`
  );
}

/**
 * @param {Link[]} links
 * @param {Topic[]} topics
 */
function linkTable(links, topics) {
  const counted = (/** @type {Link} */ link, /** @type {(topic: Topic) => boolean} */ isMeant) =>
    topics.filter((topic) => topic.link === link.name && isMeant(topic)).length;
  const troubles = (/** @type {number} */ total) => html`<span class=${total ? "late" : "muted"}>${count(total)}</span>`;
  return table("Links", links, [
    { title: "Link", cell: (link) => html`<strong>${link.name}</strong>` },
    { title: "State", kind: "name", cell: (link) => [stateOf(link.state), link.detail && remark(sentence(link.detail))] },
    {
      title: "Source",
      kind: "name",
      isMinor: true,
      cell: (link) => [link.bootstrap.join(", ") || UNKNOWN, link.source_cluster_id && remark(`Cluster ${link.source_cluster_id}`)],
    },
    { title: "Mirrors", kind: "number", cell: (link) => count(counted(link, isMirror)) },
    { title: "In trouble", kind: "number", cell: (link) => troubles(counted(link, isInTrouble)) },
    { title: "Copied", kind: "number", isMinor: true, cell: (link) => bytes(link.copied_bytes) },
  ]);
}

/** @param {{ topics: Topic[], query: URLSearchParams }} props */
function Topics({ topics, query }) {
  if (topics.length === 0) {
    return html`<${Card}>
      <${Empty} icon="topics" title="No mirrors yet" command="chronik-server link check">
        A topic appears here when a link has found it at its source, if you may describe it. This command tests the connection and the
        rights:
      <//>
    <//>`;
  }
  const [filter, view] = [query.get("q") ?? "", query.get("show") ?? ""];
  const rows = topics
    .filter((topic) => !Object.hasOwn(VIEWS, view) || VIEWS[view](topic))
    .filter((topic) => passes(filter, topic.name, topic.source_topic, topic.link, topic.state))
    .toSorted((a, b) => Number(isInTrouble(b)) - Number(isInTrouble(a)));
  const filters = html`<${Filter} label="Filter topics" value=${filter} onChange=${(/** @type {string} */ q) => replaceQuery({ q })} />
    <${Segments} label="Show" options=${VIEW_TITLES} value=${view} onChange=${(/** @type {string} */ show) => replaceQuery({ show })} />`;
  return html`<${Card} actions=${filters}>
    ${table("Topics of links", rows, [
      { title: "Topic", kind: "name", cell: nameOf },
      { title: "State", kind: "name", cell: (topic) => [stateOf(topic.state), advice(topic)] },
      { title: "Lag", kind: "number", cell: (topic) => lagRecords(topic.lag_records) },
      { title: "Behind by", kind: "number", isMinor: true, cell: (topic) => lagTime(milliseconds(topic.lag_seconds)) },
      { title: "A failover would lose", kind: "name", isMinor: true, cell: loss },
    ])}
  <//>`;
}

/** @param {Topic} topic */
function nameOf({ name, link, source_topic, phase }) {
  const origin = source_topic && source_topic !== name ? `${source_topic} of ${link}` : link;
  return [html`<strong>${phase === "NOT_COPIED" ? name : topicLink(name)}</strong>`, remark(`from ${origin}`)];
}

/** @param {string} state */
function stateOf(state) {
  return html`<${Status} tone=${TONES[state] ?? "bad"}>${state}<//>`;
}

/**
 * Text of the source is not passed to `Prose`, which would make it look like a command.
 * @param {Topic} topic
 */
function advice({ name, state, phase, detail, obstacle, missed_offsets, fix }) {
  const wayOut = fix ?? (phase === "PAUSED" && `\`chronik-server link resume ${name}\` continues the copy`);
  return [
    state !== phase && phase !== "COPYING" && phase !== "NOT_COPIED" && html` <${Badge}>${phase}<//>`,
    detail && remark(sentence(detail)),
    obstacle && remark(`The promotion waits: ${obstacle}`),
    missed_offsets > 0 && remark(`The source deleted ${plural(missed_offsets, "offset")} before the link could copy them`),
    wayOut && html`<p class="remark"><${Prose} text=${sentence(wayOut)} /></p>`,
  ];
}

/** @param {Topic} topic */
function loss(topic) {
  const { state, phase, lag_records, silence_seconds } = topic;
  if (!isMirror(topic)) return UNKNOWN;
  if (lag_records === null) return "Unknown";
  const known = lag_records > 0 && `Up to ${plural(lag_records, "record")}`;
  const isCurrent = state === phase && phase !== "PAUSED" && (silence_seconds ?? 0) < SILENT_SECONDS;
  if (isCurrent) return known || html`<span class="muted">Only records in flight</span>`;
  const since = silence_seconds === null ? "since its last answer" : `in the last ${duration(milliseconds(silence_seconds))}`;
  return `${known ? `${known}, and what` : "What"} the source has received ${since}`;
}

/** @param {string} text */
function remark(text) {
  return html`<p class="remark muted">${text}</p>`;
}

/** @param {number | null} seconds */
function milliseconds(seconds) {
  return seconds === null ? null : Math.round(1000 * seconds);
}

/** @param {Topic} topic */
function isMirror({ phase }) {
  return ["COPYING", "PAUSED", "PROMOTING"].includes(phase);
}

/** @param {Topic} topic */
function isOpened({ phase }) {
  return ["PROMOTED", "FAILED_OVER"].includes(phase);
}

/** @param {Topic} topic */
function isInTrouble({ state, phase }) {
  return state !== phase && state !== "REVERSIBLE";
}
