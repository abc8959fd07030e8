// The live tail: records as they arrive, newest first.

import { useEffect, useRef, useState } from "preact/hooks";
import { follow, Problem } from "../../lib/api.js";
import { count, plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Badge, Button, Status } from "../../ui/controls.js";
import { Empty, Notice, ProblemNotice } from "../../ui/page.js";
import { HitTable, MissingRanges } from "./hits.js";
import { PREVIEW_BYTES, SEARCH_PATH } from "./search.js";

/** @import { Hit } from "./record.js" */
/** @import { Missing, Question } from "./search.js" */
/** @typedef {{ hits: Hit[], received: number, skipped: number, missing: Missing[], partitions?: number, problem?: Problem }} State */

const ROWS_MAX = 200;
const RECORDS_PER_SECOND_MAX = 50;
const RENDER_MS = 250;

/** @param {{ question: Question, showsTopic: boolean, current: string | null, onRestart: () => void }} props */
export function Tail({ question, showsTopic, current, onRestart }) {
  const live = useTail(question);
  const [held, setHeld] = useState(/** @type {State | null} */ (null));
  const { received, skipped, missing, partitions, problem } = live;
  const { hits } = held ?? live;
  const status = problem ? "Stopped" : partitions === undefined ? "Connecting" : `Following ${plural(partitions, "partition")}`;
  return html`<${ProblemNotice} problem=${problem} onRetry=${onRestart} />
    <${MissingRanges} missing=${missing} />
    ${held && html`<${Notice} tone="info" title="The list is paused"><p>${plural(received + skipped - held.received - held.skipped, "record")} arrived since.</p><//>`}
    <section class="card" aria-label="Live records">
      <div class="card-header">
        <h2><${Status} tone=${problem ? "bad" : partitions === undefined ? "neutral" : "good"}>${status}<//></h2>
        <span class="muted">${count(received)} received${received > ROWS_MAX && `, the last ${ROWS_MAX} shown`}</span>
        ${skipped > 0 && html`<${Badge} tone="warning" title=${`The tail takes ${RECORDS_PER_SECOND_MAX} records a second. A query narrows it.`}>${count(skipped)} skipped<//>`}
        <div class="actions">
          <${Button} icon=${held ? "play" : "pause"} onClick=${() => setHeld(held ? null : live)}>${held ? "Resume" : "Pause"}<//>
        </div>
      </div>
      ${
        hits.length
          ? html`<${HitTable} label="Records" hits=${hits} showsTopic=${showsTopic} current=${current} />`
          : !problem && html`<${Empty} icon="play" title="Waiting for records">New records that match appear here.<//>`
      }
    </section>`;
}

/** @param {Question} question */
function useTail({ query, topics }) {
  const [shown, setShown] = useState(/** @type {State} */ ({ hits: [], received: 0, skipped: 0, missing: [] }));
  const latest = useRef(shown);
  useEffect(() => {
    const controller = new AbortController();
    const change = (/** @type {Partial<State>} */ changes) => {
      latest.current = { ...latest.current, ...changes };
    };
    /** @type {(name: string, data: unknown) => void} */
    const onEvent = (name, data) => {
      const { hits, received } = latest.current;
      const event = /** @type {Hit & { partition_count: number, total: number, missing: Missing[], title: string }} */ (data);
      if (name === "ready") change({ partitions: event.partition_count });
      if (name === "hit") change({ hits: [event, ...hits.slice(0, ROWS_MAX - 1)], received: received + 1 });
      if (name === "skipped") change({ skipped: event.total });
      if (name === "missing") change({ missing: event.missing });
      if (name === "problem") throw new Problem(event);
    };
    const body = { query, topics, follow: true, rate_max: RECORDS_PER_SECOND_MAX, value_bytes_max: PREVIEW_BYTES };
    const ended = new Problem({ title: "The connection to the node has ended", fix: "Retry to follow the records from then on." });
    follow(SEARCH_PATH, { body, signal: controller.signal }, onEvent).then(
      () => change({ problem: ended }),
      (error) => change({ problem: error instanceof Problem ? error : ended }),
    );
    const timer = window.setInterval(() => setShown(latest.current), RENDER_MS);
    return () => {
      clearInterval(timer);
      controller.abort();
    };
  }, []);
  return shown;
}
