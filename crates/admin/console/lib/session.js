// The user's login, and what the node allows.

import { createContext } from "preact";
import { useContext } from "preact/hooks";

/**
 * @typedef {object} Session
 * @property {string | null} principal Null until the user has logged in.
 * @property {boolean} has_session
 * @property {string[]} login_methods
 * @property {boolean} read_only
 * @property {number} node_id
 * @property {string} version
 */

export const SESSION_PATH = "/api/v1/session";
export const SessionContext = createContext(/** @type {Session | null} */ (null));

/** Returns whether the node accepts changes. The user's rights are checked with each request. */
export function useMayChange() {
  return !useContext(SessionContext)?.read_only;
}
