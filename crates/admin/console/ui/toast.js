// A short confirmation in the corner of the window.

import { useEffect, useState } from "preact/hooks";
import { html } from "../lib/html.js";
import { Icon } from "./icons.js";

/** @import { Children } from "../lib/html.js" */

const SHOWN_MS = 8000;

/** @type {(message: Children) => void} */
let show = () => {};

/** @param {Children} message */
export function toast(message) {
  show(message);
}

export function Toasts() {
  const [shown, setShown] = useState(/** @type {{ message: Children } | null} */ (null));
  show = (message) => setShown({ message });
  useEffect(() => {
    const timer = window.setTimeout(() => setShown(null), SHOWN_MS);
    return () => clearTimeout(timer);
  }, [shown]);
  return html`<div class="toasts" role="status">
    ${shown && html`<div class="toast"><${Icon} name="good" /><span>${shown.message}</span></div>`}
  </div>`;
}
