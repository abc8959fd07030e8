// Dialogs. The browser's own element keeps the focus inside and closes on Escape.

import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { classes, html } from "../lib/html.js";
import { textOf, useAction } from "../lib/resource.js";
import { Button, Field } from "./controls.js";
import { ProblemNotice } from "./page.js";

/** @import { Children } from "../lib/html.js" */

/** The result of an `onSubmit` that keeps its dialog open. */
export const STAYS_OPEN = Symbol("stays open");

/** @param {{ title: string, kind?: "wide" | "drawer", actions?: Children, onClose: () => void, children: Children }} props */
export function Dialog({ title, kind, actions, onClose, children }) {
  const element = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const id = useId();
  useLayoutEffect(() => {
    const opener = document.activeElement;
    element.current?.showModal();
    element.current?.querySelector(".dialog-body")?.querySelector("input")?.focus();
    return () => {
      element.current?.close();
      if (opener instanceof HTMLElement) opener.focus();
    };
  }, []);
  // A click beside a form must not discard its input.
  const onClick = (/** @type {Event} */ event) => kind === "drawer" && event.target === element.current && onClose();
  return html`<dialog ref=${element} class=${kind} aria-labelledby=${id} onCancel=${onClose} onClick=${onClick}>
    <div class="dialog-header">
      <h2 id=${id}>${title}</h2>
      <div class="actions">${actions}<${Button} kind="quiet" icon="close" label="Close" onClick=${onClose} /></div>
    </div>
    ${children}
  </dialog>`;
}

/**
 * @typedef {object} FormProps
 * @property {string} title
 * @property {string} submit The text of the button.
 * @property {() => unknown} onSubmit The dialog closes when it has returned, and shows the problem that it throws.
 * @property {() => void} onClose
 * @property {boolean} [isDangerous]
 * @property {boolean} [isIncomplete]
 * @property {"wide"} [kind]
 * @property {Children} [actions] Stand before the buttons.
 * @property {Children} children
 */

/** @param {FormProps} props */
export function FormDialog({ title, submit, onSubmit, onClose, isDangerous, isIncomplete, kind, actions, children }) {
  const { run, isBusy, problem } = useAction();
  const send = (/** @type {Event} */ event) => {
    event.preventDefault();
    run(async () => {
      if ((await onSubmit()) !== STAYS_OPEN) onClose();
    });
  };
  return html`<${Dialog} title=${title} kind=${kind} onClose=${onClose}>
    <form onSubmit=${send}>
      <div class="dialog-body">${children}<${ProblemNotice} problem=${problem} /></div>
      <div class="dialog-footer">
        ${actions}
        <${Button} onClick=${onClose}>Cancel<//>
        <button type="submit" class=${classes("button", isDangerous ? "danger" : "primary")} disabled=${isBusy || isIncomplete}>
          ${submit}
        </button>
      </div>
    </form>
  <//>`;
}

/**
 * Asks before a deletion. With `name`, the user has to type that name.
 * @param {{ title: string, name?: string, onSubmit: () => unknown, onClose: () => void, children: Children }} props
 */
export function DeleteDialog({ name, children, ...rest }) {
  const [typed, setTyped] = useState("");
  return html`<${FormDialog} submit="Delete" isDangerous isIncomplete=${name !== undefined && typed !== name} ...${rest}>
    <p>${children}</p>
    ${
      name !== undefined &&
      html`<${Field}
        label="Type the name to confirm"
        placeholder=${name}
        value=${typed}
        onInput=${(/** @type {Event} */ event) => setTyped(textOf(event))}
      />`
    }
  <//>`;
}

/** Returns the open dialog of a page, and functions that open one and close it. */
export function useDialog() {
  const [dialog, open] = useState(/** @type {import("preact").VNode | null} */ (null));
  return { dialog, open, close: () => open(null) };
}
