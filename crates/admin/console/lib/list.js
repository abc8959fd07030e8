// A list that the node filters, sorts and cuts into pages.

import { useRef, useState } from "preact/hooks";
import { call } from "./api.js";
import { POLL_MS, useResource } from "./resource.js";

/** @import { Resource } from "./resource.js" */
/** @import { Query } from "./route.js" */

/**
 * @template T
 * @typedef {{ items: T[], total: number, warnings?: string[] }} Page
 */

/**
 * @typedef {object} Paging
 * @property {number} first The position of the page's first row.
 * @property {(first: number) => void} setFirst
 * @property {string} [sort] A key of the API, with `-` if it descends.
 * @property {(sort: string) => void} [setSort]
 */

/**
 * @template T
 * @template [Extra={}]
 * @typedef {Resource<Page<T> & Extra> & Paging} List
 */

export const PAGE_ROWS = 50;

/**
 * Polls one page of a list. The last page stays until the next has arrived, so that the table does not flicker.
 * @template T, Extra
 * @param {string} target
 * @param {Query} [query]
 * @param {string} [firstSort]
 * @returns {List<T, Extra>}
 */
export function useList(target, query = {}, firstSort = undefined) {
  const [sort, setSort] = useState(firstSort);
  const view = JSON.stringify([target, query, sort]);
  const [position, setPosition] = useState({ view, first: 0 });
  const first = position.view === view ? position.first : 0;
  const setFirst = (/** @type {number} */ wanted) => setPosition({ view, first: wanted });
  /** @type {Resource<Page<T> & Extra>} */
  const resource = useResource(
    `${view} ${first}`,
    (signal) => call("GET", target, { query: { ...query, sort, limit: PAGE_ROWS, cursor: first || null }, signal }),
    POLL_MS,
  );
  const shown = useRef(resource.data);
  if (resource.data || resource.problem) shown.current = resource.data;
  return { ...resource, data: shown.current, first, setFirst, sort, setSort };
}

/**
 * Polls a document.
 * @template T
 * @param {string} target
 * @param {Query} [query]
 * @returns {Resource<T>}
 */
export function usePolled(target, query = {}) {
  return useResource(JSON.stringify([target, query]), (signal) => call("GET", target, { query, signal }), POLL_MS);
}
