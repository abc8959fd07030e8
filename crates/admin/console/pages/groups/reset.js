// The dialog that resets the offsets of a group. It shows what will change, and then sets exactly those offsets.

import { call, path } from "../../lib/api.js";
import { count, plural, timeZone } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { useForm, useResource } from "../../lib/resource.js";
import { Badge, Field } from "../../ui/controls.js";
import { FormDialog } from "../../ui/dialog.js";
import { Card, loaded, Notice } from "../../ui/page.js";
import { table } from "../../ui/table.js";

/** @import { Offset } from "../../lib/format.js" */
/** @import { Group } from "./list.js" */

/**
 * @typedef {object} Change
 * @property {string} topic
 * @property {number} partition
 * @property {Offset | null} before
 * @property {Offset} after
 * @property {Offset | null} requested
 * @property {string | null} error
 */

/** @typedef {{ members: number, offsets: Change[], undo: object }} Reset */

const TARGETS = [
  ["start", "The start"],
  ["end", "The end"],
  ["time", "A time"],
  ["offset", "An offset"],
  ["shift", "Shift by records"],
];

/**
 * @param {string} group
 * @param {object} body
 * @param {AbortSignal} [signal]
 * @returns {Promise<Reset>}
 */
export function reset(group, body, signal) {
  return call("POST", path`/api/v1/groups/${group}:reset`, { body, signal });
}

/** @param {{ group: Group, onDone: (done: Reset) => void, onClose: () => void }} props */
export function ResetDialog({ group, onDone, onClose }) {
  const { values, bind } = useForm({ target: "start", time: "", offset: "", shift: "", topic: "", partitions: "" });
  const body = requestOf(values);
  const preview = useResource(JSON.stringify(body), async (signal) => body && reset(group.name, { ...body, dry_run: true }, signal));
  const planned = preview.data?.offsets.filter((one) => !one.error) ?? [];
  const apply = async () =>
    onDone(await reset(group.name, { offsets: planned.map(({ topic, partition, after }) => ({ topic, partition, offset: after })) }));
  return html`<${FormDialog}
    title="Reset offsets"
    kind="wide"
    submit="Reset"
    isIncomplete=${!planned.length}
    onSubmit=${apply}
    onClose=${onClose}
  >
    <div class="field-row">
      <${Field} label="Reset to" options=${TARGETS} ...${bind("target")} />
      ${values.target === "time" && html`<${Field} label=${`Time (${timeZone()})`} type="datetime-local" step="1" ...${bind("time")} />`}
      ${values.target === "offset" && html`<${Field} label="Offset" inputmode="numeric" ...${bind("offset")} />`}
      ${values.target === "shift" && html`<${Field} label="Records" type="number" placeholder="-100 goes back" ...${bind("shift")} />`}
    </div>
    <div class="field-row">
      <${Field} label="Topic" options=${[["", "All topics of the group"], ...group.topics]} ...${bind("topic")} />
      ${values.topic && html`<${Field} label="Partitions" placeholder="All, or such as 0, 2" ...${bind("partitions")} />`}
    </div>
    ${loaded(preview, (plan) => plan && html`<${Preview} plan=${plan} />`)}
  <//>`;
}

/**
 * Returns the body of the request, or null while the form is incomplete.
 * @param {Record<"target" | "time" | "offset" | "shift" | "topic" | "partitions", string>} values
 */
function requestOf({ target, time, offset, shift, topic, partitions }) {
  if (topic && !/^[\d\s,]*$/.test(partitions)) return null;
  const topics = topic ? [{ topic, partitions: partitions.match(/\d+/g)?.map(Number) }] : undefined;
  if (target === "time") return time ? { topics, to: `@${new Date(time).toJSON()}` } : null;
  if (target === "offset") return /^\d+$/.test(offset) ? { topics, to: offset } : null;
  if (target === "shift") return /^-?\d+$/.test(shift) ? { topics, shift_by: Number(shift) } : null;
  return { topics, to: target };
}

/** @param {{ plan: Reset }} props */
function Preview({ plan: { members, offsets } }) {
  const moves = offsets.map(moveOf);
  const again = -moves.reduce((total, move) => (move < 0n ? total + move : total), 0n);
  const skipped = moves.reduce((total, move) => (move > 0n ? total + move : total), 0n);
  const effect = (/** @type {Change} */ change) => {
    const move = moveOf(change);
    if (change.error) return html`<${Badge} tone="bad">${change.error}<//>`;
    const nearest = change.requested !== null && html` <${Badge} title=${`The log does not hold offset ${change.requested}.`}>nearest<//>`;
    if (move === 0n) return html`<span class="muted">${change.before === null ? "first offset" : "no change"}</span>${nearest}`;
    return html`${move < 0n ? `${count(-move)} again` : html`<span class="late">${count(move)} skipped</span>`}${nearest}`;
  };
  return html`${members > 0 && html`<${Notice} tone="warning" title=${`The group has ${plural(members, "member")}`}><p>Stop its consumers before the reset.</p><//>`}
    <${Card} title="Preview" note=${`${plural(again, "record")} read again, ${count(skipped)} skipped`}>
      ${table(
        "Preview",
        offsets,
        [
          { title: "Topic", kind: "name", cell: (change) => change.topic },
          { title: "Partition", kind: "number", cell: (change) => change.partition },
          { title: "Before", kind: "number", cell: (change) => count(change.before) },
          { title: "After", kind: "number", cell: (change) => html`<strong>${count(change.after)}</strong>` },
          { title: "Effect", kind: "number", isMinor: true, cell: effect },
        ],
        8,
      )}
    <//>`;
}

/** @param {Change} change */
function moveOf({ before, after, error }) {
  return before === null || error ? 0n : BigInt(after) - BigInt(before);
}
