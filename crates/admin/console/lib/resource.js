// The state of requests in a component: data that is loaded and kept fresh, and actions that the user starts.

import { useEffect, useState } from "preact/hooks";
import { Problem } from "./api.js";

/**
 * @template T
 * @typedef {{ data?: T, problem?: Problem, isLoading: boolean, reload: () => void }} Resource
 */

export const POLL_MS = 5000;

/**
 * Loads data, and again whenever `key` changes. With `everyMs` it polls while the tab is visible, never for more than a
 * tenth of the time. A failed poll keeps the last data beside its problem.
 * @template T
 * @param {string} key
 * @param {(signal: AbortSignal) => Promise<T>} load
 * @param {number} [everyMs]
 * @returns {Resource<T>}
 */
export function useResource(key, load, everyMs) {
  const [round, setRound] = useState(0);
  const [state, setState] = useState(/** @type {{ key?: string, round?: number, data?: T, problem?: Problem }} */ ({}));
  useEffect(() => {
    const controller = new AbortController();
    const { signal } = controller;
    let timer = 0;
    const run = async (isPoll = false) => {
      const began = performance.now();
      try {
        if (!isPoll || !document.hidden) {
          const data = await load(signal);
          if (!signal.aborted) setState({ key, round, data });
        }
      } catch (error) {
        const problem = Problem.of(error);
        if (!signal.aborted) setState((last) => ({ key, round, problem, data: last.key === key ? last.data : undefined }));
      }
      if (everyMs && !signal.aborted) {
        timer = window.setTimeout(() => run(true), Math.max(everyMs, 9 * (performance.now() - began)));
      }
    };
    run();
    return () => {
      controller.abort();
      clearTimeout(timer);
    };
  }, [key, round]);
  const { data, problem } = state.key === key ? state : {};
  return { data, problem, isLoading: state.key !== key || state.round !== round, reload: () => setRound((n) => n + 1) };
}

/** Runs a request that the user has asked for, and keeps its problem. */
export function useAction() {
  const [state, setState] = useState(/** @type {{ isBusy: boolean, problem?: Problem }} */ ({ isBusy: false }));
  /** @param {() => unknown} action */
  const run = async (action) => {
    setState({ isBusy: true });
    try {
      await action();
      setState({ isBusy: false });
    } catch (error) {
      setState({ isBusy: false, problem: Problem.of(error) });
    }
  };
  return { ...state, run };
}

/**
 * Returns the values of a form, and a function that gives an input the properties for one of them.
 * @template {Record<string, string>} T
 * @param {T} initial
 */
export function useForm(initial) {
  const [values, setValues] = useState(initial);
  /** @param {Partial<T>} changes */
  const change = (changes) => setValues((last) => ({ ...last, ...changes }));
  /** @param {keyof T} name */
  const bind = (name) => ({
    value: values[name],
    onInput: (/** @type {Event} */ event) => change(/** @type {Partial<T>} */ ({ [name]: textOf(event) })),
  });
  return { values, bind, change };
}

/**
 * Returns the value of the input that an event comes from.
 * @param {Event} event
 */
export function textOf(event) {
  return /** @type {HTMLInputElement} */ (event.currentTarget).value;
}
