// The requests of the records page: pages of hits, and pages of the histogram and the facets.

import { useEffect, useRef, useState } from "preact/hooks";
import { call, Problem } from "../../lib/api.js";
import { fields } from "../../lib/json.js";
import { fieldName } from "./query.js";
import { oldestFirst } from "./record.js";

/** @import { Offset } from "../../lib/format.js" */
/** @import { Hit } from "./record.js" */

/** @typedef {{ query: string, topics?: string[], from?: string, to?: string, order: string }} Question */

/**
 * @typedef {object} Missing
 * @property {string} topic
 * @property {number} partition
 * @property {Offset} start_offset
 * @property {Offset | null} end_offset
 * @property {string} reason
 * @property {boolean} is_retried
 */

/** @typedef {{ interval_ms: number | null, bars: { start_ms: number, count: number }[] }} Histogram */
/** @typedef {{ field: string, values: { value: string, integer?: string, count: number, query: string }[], other_count: number }} Facet */

/**
 * @typedef {object} Answer
 * @property {Hit[]} hits
 * @property {number} count
 * @property {boolean} is_count_exact
 * @property {boolean} complete
 * @property {string | null} cursor
 * @property {{ topics: number, partition_count: number, missing: Missing[] }} coverage
 * @property {Histogram} [histogram]
 * @property {Facet[]} [facets]
 * @property {{ name: string }[]} [fields]
 * @property {string[]} warnings
 * @property {string | null} searched_as
 * @property {{ query: string, count: number, message: string } | null} suggestion
 * @property {{ took_ms: number, scanned_bytes: number }} cost
 */

/** @typedef {{ answer?: Answer, problem?: Problem, isLoading: boolean, beganMs: number, more: () => void }} Search */

export const SEARCH_PATH = "/api/v1/search";
/** The list shows no more of a value than this. */
export const PREVIEW_BYTES = 4096;

const SUGGESTED_FACETS_MAX = 4;

/**
 * Runs a search, and again when its body or `round` changes. `more` adds the next page to the answer.
 * @param {object | undefined} body No body is no search.
 * @param {number} round
 * @returns {Search}
 */
export function useSearch(body, round) {
  const key = JSON.stringify([body, round]);
  const [state, setState] = useState(/** @type {Partial<Search> & { key?: string }} */ ({}));
  const more = useRef(() => {});
  useEffect(() => {
    if (!body) return;
    const controller = new AbortController();
    const { signal } = controller;
    const beganMs = Date.now();
    /** @type {Answer | undefined} */
    let answer;
    more.current = async () => {
      setState({ key, answer, beganMs, isLoading: true });
      try {
        /** @type {Answer} */
        const page = await call("POST", SEARCH_PATH, { body: { ...body, cursor: answer?.cursor }, signal });
        answer = answer ? joined(answer, page, "order" in body && body.order === "oldest") : page;
        if (!signal.aborted) setState({ key, answer, beganMs, isLoading: false });
      } catch (error) {
        if (!signal.aborted) setState({ key, answer, beganMs, isLoading: false, problem: Problem.of(error) });
      }
    };
    more.current();
    return () => controller.abort();
  }, [key]);
  return { isLoading: Boolean(body), beganMs: Date.now(), ...(state.key === key && state), more: () => more.current() };
}

/**
 * Returns the fields that are worth a facet: most of these hits have them, with few and short values.
 * @param {Hit[]} hits
 */
export function suggestedFacets(hits) {
  /** @type {Map<string, string[]>} */
  const values = new Map();
  for (const { value } of hits) {
    if (value?.format !== "json") continue;
    for (const { path, token } of fields(value.text, 64)) {
      if (!path || token.kind === "number") continue;
      values.set(path, [...(values.get(path) ?? []), value.text.slice(token.start, token.end)]);
    }
  }
  const isUseful = (/** @type {string[]} */ all) =>
    all.length >= hits.length / 4 && new Set(all).size <= Math.min(8, all.length / 2) && all.every((text) => text.length <= 32);
  const paths = [...values].filter(([, all]) => isUseful(all)).map(([path]) => fieldName(path));
  return [...paths.slice(0, SUGGESTED_FACETS_MAX), "partition"];
}

/**
 * @param {Answer} before
 * @param {Answer} page
 * @param {boolean} isOldestFirst
 * @returns {Answer}
 */
function joined(before, page, isOldestFirst) {
  // After an incomplete page, a later one can have hits that sort before those already shown.
  const hits = [...before.hits, ...page.hits].sort((a, b) => (isOldestFirst ? 1 : -1) * oldestFirst(a, b));
  const lasting = before.coverage.missing.filter((range) => !range.is_retried);
  const missing = [...new Map([...lasting, ...page.coverage.missing].map((range) => [JSON.stringify(range), range])).values()];
  return {
    ...before,
    hits,
    count: page.count,
    is_count_exact: page.is_count_exact,
    complete: missing.length === 0,
    cursor: page.cursor,
    coverage: { ...before.coverage, missing },
    histogram: before.histogram && page.histogram && joinedHistogram(before.histogram, page.histogram),
    facets: before.facets?.map((facet, index) => joinedFacet(facet, page.facets?.[index])),
    cost: { took_ms: before.cost.took_ms + page.cost.took_ms, scanned_bytes: before.cost.scanned_bytes + page.cost.scanned_bytes },
  };
}

/**
 * The automatic intervals divide each other, so shorter bars fit into the longer ones.
 * @param {Histogram} a
 * @param {Histogram} b
 * @returns {Histogram}
 */
function joinedHistogram(a, b) {
  const interval = Math.max(a.interval_ms ?? 0, b.interval_ms ?? 0);
  /** @type {Map<number, number>} */
  const counts = new Map();
  for (const bar of [...a.bars, ...b.bars]) {
    const start = Math.floor(bar.start_ms / interval) * interval;
    counts.set(start, (counts.get(start) ?? 0) + bar.count);
  }
  const bars = [...counts].map(([start_ms, count]) => ({ start_ms, count })).sort((x, y) => x.start_ms - y.start_ms);
  return { interval_ms: interval || null, bars };
}

/**
 * @param {Facet} a
 * @param {Facet | undefined} b
 * @returns {Facet}
 */
function joinedFacet(a, b) {
  const values = new Map(a.values.map((one) => [one.query, one]));
  for (const one of b?.values ?? []) values.set(one.query, { ...one, count: one.count + (values.get(one.query)?.count ?? 0) });
  return { ...a, values: [...values.values()].sort((x, y) => y.count - x.count), other_count: a.other_count + (b?.other_count ?? 0) };
}
