// One group: its lag over time, its offsets and its members, and the queue of a share group.

import { useContext, useMemo, useState } from "preact/hooks";
import { call, path } from "../../lib/api.js";
import { count, duration, label, plural, UNKNOWN } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { useList, usePolled } from "../../lib/list.js";
import { useAction } from "../../lib/resource.js";
import { link, navigate } from "../../lib/route.js";
import { SessionContext, useMayChange } from "../../lib/session.js";
import { groupState, IN_OFFSETS, lagRecords, lagTime, ranges, topicLink, topicLinks } from "../../ui/cells.js";
import { Chart } from "../../ui/chart.js";
import { Badge, Button, Meter } from "../../ui/controls.js";
import { DeleteDialog, useDialog } from "../../ui/dialog.js";
import { Card, Empty, Figures, Header, loaded, Notice, ProblemNotice, Tabs } from "../../ui/page.js";
import { listTable } from "../../ui/table.js";
import { toast } from "../../ui/toast.js";
import { placeText } from "../records/record.js";
import { QueueFigures, QueuePartitions } from "./queue.js";
import { ResetDialog, reset } from "./reset.js";

/** @import { Offset } from "../../lib/format.js" */
/** @import { List } from "../../lib/list.js" */
/** @import { Resource } from "../../lib/resource.js" */
/** @import { Group } from "./list.js" */
/** @import { Queue } from "./queue.js" */
/** @import { Reset } from "./reset.js" */

/**
 * @typedef {object} Position
 * @property {string} topic
 * @property {number} partition
 * @property {Offset | null} committed_offset
 * @property {Offset | null} end_offset
 * @property {Offset | null} lag_records
 * @property {number | null} lag_ms
 * @property {string | null} client_id
 * @property {string | null} host
 */

/**
 * @typedef {object} Member
 * @property {string} member_id
 * @property {string | null} instance_id
 * @property {string} client_id
 * @property {string} host
 * @property {{ topic: string, partitions: number[] }[]} assignment
 * @property {Offset | null} lag_records
 */

const YOUNG_POINTS = 6;
const DAYS = [1, 2, 5, 10, 30, 100, 1000, 10_000].map((days) => days * 86_400);
const STEPS_SECONDS = [1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 43_200, ...DAYS];

/**
 * The last reset of each user and group. It can be undone after a look at other pages, until the console is loaded again.
 * @type {Map<string, Reset>}
 */
const lastResets = new Map();

/** @param {{ name: string, query: URLSearchParams }} props */
export function GroupPage({ name, query }) {
  const target = path`/api/v1/groups/${name}`;
  /** @type {Resource<Group & { assignor: string | null, queue: Queue | null }>} */
  const found = usePolled(target);
  const { dialog, open, close } = useDialog();
  const [changes, setChanges] = useState(0);
  const resetKey = JSON.stringify([useContext(SessionContext)?.principal, name]);
  const keep = (/** @type {Reset | undefined} */ done) => {
    if (done) lastResets.set(resetKey, done);
    else lastResets.delete(resetKey);
    setChanges((last) => last + 1);
    found.reload();
  };
  const undoing = useAction();
  const last = lastResets.get(resetKey);
  const undo = () =>
    undoing.run(async () => {
      const failure = (await reset(name, last?.undo ?? {})).offsets.find((one) => one.error);
      if (failure) throw new Error(`${failure.topic}-${failure.partition}: ${failure.error}`);
      keep(undefined);
      toast("The offsets are as before the reset");
    });
  const remove = async () => {
    await call("DELETE", target);
    lastResets.delete(resetKey);
    toast(html`Deleted the group <strong>${name}</strong>`);
    navigate(link(["groups"]));
  };
  const askToDelete = () =>
    open(
      html`<${DeleteDialog} title="Delete the group" name=${name} onSubmit=${remove} onClose=${close}>
        This deletes <strong>${name}</strong> with its committed offsets. It cannot be undone.
      <//>`,
    );
  const { data: group } = found;
  const tab = query.get("tab") ?? (group?.queue ? "queue" : "offsets");
  const shown = () => {
    if (tab === "members") return html`<${Members} target=${target} />`;
    if (tab === "queue") return html`<${QueuePartitions} key=${changes} target=${target} />`;
    return html`<${Offsets} key=${changes} target=${target} />`;
  };
  return html`<${Header}
      title=${name}
      parent=${["Groups", link(["groups"])]}
      badges=${group && html`<${Badge}>${label(group.type)} group<//>${groupState(group.state)}`}
    >
      ${
        useMayChange() &&
        group &&
        html`<${Button} icon="trash" label="Delete the group" onClick=${askToDelete} />
          <${Button}
            kind="primary"
            icon="undo"
            onClick=${() => open(html`<${ResetDialog} group=${group} onDone=${keep} onClose=${close} />`)}
            >Reset offsets<//
          >`
      }
    <//>
    ${
      last &&
      html`<${ResetNotice}
        done=${last}
        actions=${html`<${Button} icon="undo" disabled=${undoing.isBusy} onClick=${undo}>Undo<//>
          <${Button} kind="quiet" icon="close" label="Keep the new offsets" onClick=${() => keep(undefined)} />`}
      />`
    }
    <${ProblemNotice} problem=${undoing.problem} />
    ${loaded(
      found,
      ({ lag_records, lag_ms, members, assignor, partitions, topics, coordinator, queue }) =>
        html` ${queue && html`<${QueueFigures} queue=${queue} />`}
          <${Figures}
            items=${[
              ["Lag", lagRecords(lag_records), "offsets"],
              ["Behind by", lagTime(lag_ms), "wait of the oldest unread record"],
              ["Members", count(members), assignor && `assignor ${assignor}`],
              ["Partitions", count(partitions), topics.length > 0 && html`of ${topicLinks(topics)}`],
              ["Coordinator", `Node ${coordinator}`],
            ]}
          />
          <${History} key=${`history ${changes}`} target=${target} />
          <${Tabs}
            current=${tab}
            tabs=${[
              ...(queue ? [["queue", "Queue"]] : []),
              ["offsets", "Offsets", partitions],
              ["members", "Members", members ?? undefined],
            ]}
          />
          ${shown()}`,
    )}
    ${dialog}`;
}

/** @param {{ done: Reset, actions: unknown }} props */
function ResetNotice({ done: { offsets }, actions }) {
  const failed = offsets.filter((one) => one.error);
  const title = `Reset the offsets of ${plural(offsets.length - failed.length, "partition")}`;
  return html`<${Notice} tone=${failed.length ? "warning" : "good"} title=${title} actions=${actions}>
    ${failed.length > 0 && html`<p>${count(failed.length)} failed. ${failed[0].topic}-${failed[0].partition}: ${failed[0].error}</p>`}
  <//>`;
}

/** @param {{ target: string }} props */
function History({ target }) {
  /** @type {Resource<{ points: { time: string, lag_records: Offset | null, lag_ms: number | null }[] }>} */
  const history = usePolled(`${target}/lag`);
  const [records, seconds] = useMemo(() => {
    const points = history.data?.points ?? [];
    return [
      points.map((point) => [Date.parse(point.time), point.lag_records === null ? null : Number(point.lag_records)]),
      points.map((point) => [Date.parse(point.time), point.lag_ms === null ? null : point.lag_ms / 1000]),
    ];
  }, [history.data]);
  const inSeconds = (/** @type {number} */ value) => (value ? duration(value * 1000) : "0");
  return loaded(
    history,
    () =>
      html`<div class="columns">
        <${Card} title="Lag in records" note=${records.length < YOUNG_POINTS && "The history begins with your first visit."}>
          <${Chart}
            label="The lag in records over time"
            points=${records}
            height=${150}
            describe=${(/** @type {number} */ lag) => plural(lag, "record")}
          />
        <//>
        <${Card} title="Lag in time">
          <${Chart}
            label="The lag in seconds over time"
            points=${seconds}
            height=${150}
            describe=${inSeconds}
            tick=${inSeconds}
            steps=${STEPS_SECONDS}
          />
        <//>
      </div>`,
  );
}

/** @param {{ target: string }} props */
function Offsets({ target }) {
  /** @type {List<Position>} */
  const offsets = useList(`${target}/offsets`, {}, "topic");
  const worst = Math.max(1, ...(offsets.data?.items.map((one) => Number(one.lag_records)) ?? []));
  const committed = (/** @type {Position} */ { topic, partition, committed_offset: offset, end_offset, lag_records }) => {
    if (offset !== null && end_offset !== null && BigInt(offset) > BigInt(end_offset)) {
      return html`<strong title="The group skips new records until you reset it">${count(offset)}, beyond the end</strong>`;
    }
    if (offset === null || !lag_records) return count(offset);
    const address = link(["records"], { topic, record: placeText({ topic, partition, offset }) });
    return html`<a href=${address} title="Show the next record of the group">${count(offset)}</a>`;
  };
  return html`<${Card}>
    ${listTable("Offsets", offsets, html`<${Empty} icon="topics" title="No committed offsets">They appear when a member commits.<//>`, [
      { title: "Topic", kind: "name", sort: "topic", cell: (one) => topicLink(one.topic) },
      { title: "Partition", kind: "number", cell: (one) => one.partition },
      {
        title: "Member",
        kind: "name",
        isMinor: true,
        cell: (one) =>
          one.client_id === null
            ? html`<span class="muted">${UNKNOWN}</span>`
            : html`${one.client_id} <span class="muted">${one.host}</span>`,
      },
      { title: "Committed", kind: "number", cell: committed },
      { title: "End offset", kind: "number", isMinor: true, cell: (one) => count(one.end_offset) },
      {
        title: "Lag",
        kind: "number",
        sort: "lag_records",
        hint: IN_OFFSETS,
        cell: (one) => html`${lagRecords(one.lag_records)} <${Meter} fraction=${Number(one.lag_records) / worst} />`,
      },
      { title: "Behind by", kind: "number", isMinor: true, cell: (one) => lagTime(one.lag_ms) },
    ])}
  <//>`;
}

/** @param {{ target: string }} props */
function Members({ target }) {
  /** @type {List<Member>} */
  const members = useList(`${target}/members`, {}, "client_id");
  const assigned = (/** @type {Member} */ { assignment }) =>
    assignment.length
      ? assignment.map(({ topic, partitions }) => html`<div>${topicLink(topic)} ${ranges(partitions)}</div>`)
      : html`<span class="muted">none</span>`;
  return html`<${Card}>
    ${listTable(
      "Members",
      members,
      html`<${Empty} icon="groups" title="No members">No consumer runs in this group, so its offsets can be reset.<//>`,
      [
        { title: "Client", kind: "name", sort: "client_id", cell: (member) => html`<strong>${member.client_id}</strong>` },
        {
          title: "Member",
          kind: "name",
          isMinor: true,
          cell: (member) => html`<code class="muted">${member.instance_id ?? member.member_id}</code>`,
        },
        { title: "Host", isMinor: true, cell: (member) => member.host },
        { title: "Partitions", kind: "name", cell: assigned },
        { title: "Lag", kind: "number", sort: "lag_records", hint: IN_OFFSETS, cell: (member) => lagRecords(member.lag_records) },
      ],
    )}
  <//>`;
}
