// The records page: a search over any topics, or their live tail.

import { useMemo, useState } from "preact/hooks";
import { NODE_URL } from "../../lib/api.js";
import { bytes, count, duration, plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { useForm } from "../../lib/resource.js";
import { linkWith, navigate, queryString, replaceQuery } from "../../lib/route.js";
import { useMayChange } from "../../lib/session.js";
import { marked } from "../../ui/code.js";
import { Badge, Button, CopyButton, Field, Segments } from "../../ui/controls.js";
import { FormDialog, useDialog } from "../../ui/dialog.js";
import { Empty, Header, Loading, Notice, ProblemNotice, Prose, sentence } from "../../ui/page.js";
import { SearchBar, timeOf, timeText } from "./bar.js";
import { RecordDrawer } from "./detail.js";
import { HitTable, MissingRanges } from "./hits.js";
import { ProduceDialog } from "./produce.js";
import { fieldName, narrowed } from "./query.js";
import { placeOf } from "./record.js";
import { ResendDialog } from "./resend.js";
import { PREVIEW_BYTES, SEARCH_PATH, suggestedFacets, useSearch } from "./search.js";
import { Facets, TimeHistogram } from "./summary.js";
import { Tail } from "./tail.js";

/** @import { Problem } from "../../lib/api.js" */
/** @import { Query } from "../../lib/route.js" */
/** @import { Hit } from "./record.js" */
/** @import { Answer, Question, Search } from "./search.js" */

const PAGE_HITS = 50;
/** More than a facet shows, so that the counts of its first values stay right when pages are added up. */
const FACET_SIZE = 100;

/** @param {{ query: URLSearchParams }} props */
export function RecordsPage({ query }) {
  const topics = query.getAll("topic");
  /** @type {Question} */
  const question = {
    query: query.get("q") ?? "",
    topics: topics.length ? topics : undefined,
    from: query.get("from") ?? undefined,
    to: query.get("to") ?? undefined,
    order: query.get("order") === "oldest" ? "oldest" : "newest",
  };
  const [isLive, place] = [query.has("live"), placeOf(query.get("record"))];
  const [round, setRound] = useState(0);
  const repeat = () => setRound((last) => last + 1);
  const search = (/** @type {Query} */ changes) => {
    const address = linkWith({ record: null, ...changes });
    if (address === linkWith({})) repeat();
    else navigate(address);
  };
  const narrow = (/** @type {string} */ condition) => search({ q: narrowed(found.answer?.searched_as ?? question.query, condition) });
  const found = useSearch(isLive ? undefined : { ...question, limit: PAGE_HITS, value_bytes_max: PREVIEW_BYTES, fields: true }, round);

  const { dialog, open, close } = useDialog();
  const onlyTopic = topics.length === 1 && !topics[0].includes("*") ? topics[0] : undefined;
  const produce = () => open(html`<${ProduceDialog} topic=${onlyTopic} onDone=${isLive ? () => {} : repeat} onClose=${close} />`);
  const [mayChange, firstHit] = [useMayChange(), !isLive && found.answer?.hits[0]];
  const resend = (/** @type {Hit} */ hit, /** @type {Question | undefined} */ all) => {
    replaceQuery({ record: null });
    open(html`<${ResendDialog} hit=${hit} question=${all} onDone=${isLive ? () => {} : repeat} onClose=${close} />`);
  };
  const searched = { ...question, query: found.answer?.searched_as ?? question.query };
  const shared = { question, showsTopic: !onlyTopic, current: query.get("record") };
  const key = JSON.stringify([question, round]);
  return html`<${Header} title="Records">
      <${Segments}
        label="Mode"
        value=${isLive ? "live" : "search"}
        options=${[
          ["search", "Search"],
          ["live", "Live"],
        ]}
        onChange=${(/** @type {string} */ mode) => search({ live: mode === "live" })}
      />
      <${CopyButton}
        kind=${null}
        icon="link"
        label="Copy a link to this search"
        text=${isLive ? location.href : fixedLink(question, found)}
      />
      <${Button} icon="download" onClick=${() => open(html`<${ExportDialog} question=${question} onClose=${close} />`)}>Export<//>
      ${mayChange && html`<${Button} disabled=${!firstHit} onClick=${() => firstHit && resend(firstHit, searched)}>Send hits<//>`}
      ${mayChange && html`<${Button} icon="send" onClick=${produce}>Produce<//>`}
    <//>
    <${SearchBar} question=${question} isLive=${isLive} onSearch=${search} />
    ${
      isLive
        ? html`<${Tail} key=${key} onRestart=${repeat} ...${shared} />`
        : html`<${SearchProblem} problem=${found.problem} text=${question.query} onRetry=${found.more} /> ${
              found.answer
                ? html`<${Results}
                    key=${key}
                    found=${found}
                    answer=${found.answer}
                    query=${query}
                    onSearch=${search}
                    onNarrow=${narrow}
                    ...${shared}
                  />`
                : found.isLoading && html`<${Loading} />`
            }`
    }
    ${place && html`<${RecordDrawer} place=${place} query=${found.problem ? "" : question.query} onNarrow=${narrow} onResend=${mayChange ? resend : undefined} onClose=${() => replaceQuery({ record: null })} />`}
    ${dialog}`;
}

/**
 * @typedef {object} ResultsProps
 * @property {Question} question
 * @property {Search} found
 * @property {Answer} answer
 * @property {URLSearchParams} query
 * @property {boolean} showsTopic
 * @property {string | null} current
 * @property {(changes: Query) => void} onSearch
 * @property {(condition: string) => void} onNarrow
 */

/** @param {ResultsProps} props */
function Results({ question, found, answer, query, showsTopic, current, onSearch, onNarrow }) {
  const { hits, coverage, cursor, complete, cost, suggestion } = answer;
  const hasHits = hits.length > 0;
  const suggested = useMemo(() => suggestedFacets(hits), [hasHits]);
  const names = query.has("facet") || query.has("facets") ? query.getAll("facet") : suggested;
  // Counting reads every hit, so it does not hold up the list.
  const counted = useSearch(
    hasHits ? { ...question, limit: 0, suggest: false, histogram: true, facets: names, facet_size: FACET_SIZE } : undefined,
    0,
  );
  const summary = counted.answer;
  const more = (/** @type {Search} */ search, /** @type {string} */ text) =>
    html`<${Button} disabled=${search.isLoading} onClick=${search.more}>${text}<//>`;
  const offer = (/** @type {string} */ warning) =>
    warning === suggestion?.message &&
    html`<${Button} onClick=${() => onSearch({ q: suggestion.query })}>${suggestion.count ? "Show them" : "Check all records"}<//>`;
  const notices = html`${answer.warnings.map((warning) => html`<${Notice} tone="info" title=${html`<${Prose} text=${sentence(warning)} />`} actions=${offer(warning)} />`)}
    <${MissingRanges} missing=${coverage.missing} actions=${cursor && more(found, "Continue the search")} />`;
  if (!hasHits)
    return html`${notices}
      <section class="card"><${NoHits} question=${question} answer=${answer} onSearch=${onSearch} /></section>`;

  const total = [answer, summary].find((one) => one?.is_count_exact && one.complete);
  const spansTime = Boolean(cursor) || hits.some((hit) => hit.timestamp_ms !== hits[0].timestamp_ms);
  const zoom = (/** @type {number} */ fromMs, /** @type {number} */ toMs) => onSearch({ from: timeText(fromMs), to: timeText(toMs) });
  return html`${notices}
    <section class="card" aria-label="Summary" aria-busy=${counted.isLoading}>
      <div class="card-header plain">
        <h2 class="total">
          ${total ? plural(total.count, "record") : `At least ${plural(Math.max(answer.count, summary?.count ?? 0), "record")}`}
        </h2>
        ${complete && html`<${Badge} tone="good" title="No range of offsets is missing.">Complete<//>`}
        <span class="muted"
          >${plural(coverage.partition_count, "partition")} · ${duration(cost.took_ms)} · ${bytes(cost.scanned_bytes)} read</span
        >
        <div class="actions">
          <${Segments}
            label="Order"
            value=${question.order}
            options=${[
              ["newest", "Newest"],
              ["oldest", "Oldest"],
            ]}
            onChange=${(/** @type {string} */ order) => onSearch({ order: order === "oldest" && order })}
          />
        </div>
      </div>
      ${spansTime && html`<div class="histogram">${summary?.histogram?.bars.length ? html`<${TimeHistogram} histogram=${summary.histogram} onSelect=${zoom} />` : null}</div>`}
      <${ProblemNotice} problem=${counted.problem} onRetry=${counted.more} />
      ${
        summary &&
        !summary.complete &&
        html`<div class="card-footer">
          <span class="muted">The histogram and the facets leave out ${plural(summary.coverage.missing.length, "range")} of offsets.</span>
          ${summary.cursor && more(counted, "Continue counting")}
        </div>`
      }
    </section>
    <div class="results">
      <section class="card" aria-label="Hits">
        <${HitTable} label="Records" hits=${hits} showsTopic=${showsTopic} current=${current} />
        ${cursor && html`<div class="card-footer"><span class="muted">${count(hits.length)} shown</span>${more(found, "Show more")}</div>`}
      </section>
      <${Facets}
        names=${names}
        facets=${summary?.facets}
        offered=${answer.fields?.map((field) => fieldName(field.name)) ?? []}
        onNarrow=${onNarrow}
        onChange=${(/** @type {string[]} */ facet) => replaceQuery({ facet, facets: facet.length === 0 && "none" })}
      />
    </div>`;
}

/** @param {{ question: Question, answer: Answer, onSearch: (changes: Query) => void }} props */
function NoHits({ question, answer: { complete, coverage, suggestion }, onSearch }) {
  const hasRange = Boolean(question.from || question.to);
  if (!complete) return html`<${Empty} icon="search" title="No record found so far">The search has not covered all offsets.<//>`;
  if (!hasRange && (!question.query || coverage.partition_count === 0)) {
    // The names come from the address, which a foreign link chooses, and the command goes into a shell.
    const topic = question.topics?.find((name) => /^[\w.][\w.-]*$/.test(name)) ?? "greetings";
    return html`<${Empty} icon="topics" title="No records yet" command=${`echo hello | chronik-server produce ${topic}`}>
      Records of the topics that you may read appear here. Write one with any Kafka client, or in a terminal:
    <//>`;
  }
  const widen = html`${hasRange && html`<${Button} onClick=${() => onSearch({ from: null, to: null })}>Search all time<//>`}
  ${question.topics && html`<${Button} onClick=${() => onSearch({ topic: null })}>Search all topics<//>`}`;
  return html`<${Empty} icon="search" title=${suggestion ? "No record matches the query as written" : "No record matches"} actions=${widen}>
    The search covered ${plural(coverage.partition_count, "partition")} of ${plural(coverage.topics, "topic")} without a
    gap${hasRange && ", within the range of time"}.
  <//>`;
}

/** @param {{ problem?: Problem, text: string, onRetry: () => void }} props */
function SearchProblem({ problem, text, onRetry }) {
  if (!problem?.position) return html`<${ProblemNotice} problem=${problem} onRetry=${onRetry} />`;
  const { start, end } = problem.position;
  return html`<${Notice} tone="bad" title=${html`<${Prose} text=${sentence(problem.detail ?? problem.title)} />`}>
    <pre class="wrong-query">${marked(`${text} `, 0, text.length + 1, [[start, Math.max(end, start + 1)]])}</pre>
    ${problem.fix && html`<p><${Prose} text=${sentence(problem.fix)} /></p>`}
  <//>`;
}

/**
 * Returns the address of the search with fixed times, so that it shows the same records tomorrow.
 * @param {Question} question
 * @param {Search} found
 */
function fixedLink({ from, to }, { beganMs, answer }) {
  const endMs = Math.max(beganMs, ...(answer?.hits.map((hit) => hit.timestamp_ms) ?? [])) + 1;
  const times = { from: timeText(timeOf(from, beganMs)) ?? from, to: to ? (timeText(timeOf(to, beganMs)) ?? to) : timeText(endMs) };
  return new URL(linkWith(times), location.href).href;
}

/** @param {{ question: Question, onClose: () => void }} props */
function ExportDialog({ question: { query, topics, from, to, order }, onClose }) {
  const { values, bind } = useForm({ format: "jsonl", limit: "10000", order });
  const command = `chronik-server produce TOPIC ${values.format === "csv" ? "--csv" : "--json"} records.${values.format}`;
  const download = () => {
    const anchor = document.createElement("a");
    anchor.href = `${NODE_URL}${SEARCH_PATH}/export${queryString({ ...values, q: query, topic: topics, from, to })}`;
    anchor.download = "";
    anchor.click();
  };
  return html`<${FormDialog} title="Export the records" submit="Download" onSubmit=${download} onClose=${onClose}>
    <div class="field-row">
      <${Field}
        label="Format"
        options=${[
          ["jsonl", "JSON, a record in each line"],
          ["csv", "CSV"],
        ]}
        ...${bind("format")}
      />
      <${Field} label="Records at most" type="number" min="1" max="1000000" required ...${bind("limit")} />
    </div>
    <${Field}
      label="Order"
      options=${[
        ["newest", "Newest first"],
        ["oldest", "Oldest first, to produce them again"],
      ]}
      ...${bind("order")}
    />
    <p class="hint">The file has the hits of this search. It says if ranges are missing, or if more records match.</p>
    <p class="hint">To write them to a topic: <code>${command}</code></p>
  <//>`;
}
