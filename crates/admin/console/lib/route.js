// The address of a page: `#/topics/orders?tab=configs`. It holds all that a link needs to show the same to a colleague.

import { useEffect, useState } from "preact/hooks";

/** @typedef {{ path: string[], query: URLSearchParams }} Route */
/** @typedef {Record<string, string | number | boolean | string[] | null | undefined>} Query */

/** @returns {Route} */
export function currentRoute() {
  const [, path = "", query = ""] = /^#?\/?([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  return { path: path.split("/").filter(Boolean).map(decoded), query: new URLSearchParams(query) };
}

/** Returns the route, and renders the component again when it changes. */
export function useRoute() {
  const [route, setRoute] = useState(currentRoute);
  useEffect(() => {
    const update = () => setRoute(currentRoute());
    addEventListener("hashchange", update);
    update();
    return () => removeEventListener("hashchange", update);
  }, []);
  return route;
}

/**
 * Returns the address of a page.
 * @param {string[]} path
 * @param {Query} [query]
 */
export function link(path, query = {}) {
  return `#/${path.map(encodeURIComponent).join("/")}${queryString(query)}`;
}

/**
 * Returns the address of the current page with other parameters. An empty value removes its parameter.
 * @param {Query} changes
 */
export function linkWith(changes) {
  const { path, query } = currentRoute();
  return link(path, { ...Object.fromEntries([...query.keys()].map((name) => [name, query.getAll(name)])), ...changes });
}

/** @param {string} address */
export function navigate(address) {
  location.hash = address;
}

/**
 * Changes parameters without a new entry in the browser's history.
 * @param {Query} changes
 */
export function replaceQuery(changes) {
  history.replaceState(null, "", linkWith(changes));
  dispatchEvent(new HashChangeEvent("hashchange"));
}

/**
 * Returns `?a=1&b=2`, or nothing if all values are empty.
 * @param {Query} query
 */
export function queryString(query) {
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    for (const one of [value].flat()) {
      if (one !== null && one !== undefined && one !== "" && one !== false) parameters.append(name, String(one));
    }
  }
  return parameters.size ? `?${parameters}` : "";
}

/** @param {string} segment */
function decoded(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}
