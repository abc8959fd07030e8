// The login page. The address stays as it is, so that a shared link opens after the login.

import { useEffect, useState } from "preact/hooks";
import { call, NODE_URL } from "../lib/api.js";
import { html } from "../lib/html.js";
import { useAction, useForm } from "../lib/resource.js";
import { queryString, useRoute } from "../lib/route.js";
import { SESSION_PATH } from "../lib/session.js";
import { Button, Field } from "../ui/controls.js";
import { Notice, ProblemNotice } from "../ui/page.js";

/** @import { Children } from "../lib/html.js" */

const OIDC_ERRORS = new Map([
  ["OIDC_STATE", "The login took too long, or began in another browser. Start it again."],
  ["OIDC_DENIED", "The identity provider refused the login."],
  ["OIDC_PROVIDER", "The node could not reach the identity provider. Its log has the reason."],
  ["OIDC_TOKEN", "The node does not accept the provider's token. Its log has the reason."],
]);

/** @param {{ methods: string[], hasEnded?: boolean, onLogin: (session: unknown) => void }} props */
export function Login({ methods, hasEnded, onLogin }) {
  const { values, bind } = useForm({ user: "", password: "" });
  const { run, isBusy, problem } = useAction();
  const [oidcError] = useState(() => OIDC_ERRORS.get(new URLSearchParams(location.search).get("login_error") ?? ""));
  useEffect(() => history.replaceState(null, "", location.pathname + location.hash), []);
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    run(() => call("POST", SESSION_PATH, { body: values }).then(onLogin));
  };
  const [hasPassword, hasOidc] = [methods.includes("password"), methods.includes("oidc")];
  // A link that is opened on this page changes the address to return to.
  useRoute();
  const oidcStart = `${NODE_URL}${SESSION_PATH}/oidc${queryString({ next: location.pathname + location.hash })}`;
  return html`<${Gate} title="Log in to Chronik">
    ${hasEnded && !problem && html`<${Notice} tone="info" title="Your session has ended"><p>Log in again to continue on the same page.</p><//>`}
    ${oidcError && html`<${Notice} tone="bad" title="Single sign-on failed"><p>${oidcError}</p><//>`}
    ${problem?.code === "UNAUTHENTICATED" ? html`<${Notice} tone="bad" title="The user or the password is wrong" />` : html`<${ProblemNotice} problem=${problem} />`}
    ${
      hasPassword &&
      html`<form onSubmit=${submit}>
        <${Field} label="User" name="username" autocomplete="username" required autofocus ...${bind("user")} />
        <${Field} label="Password" name="password" type="password" autocomplete="current-password" required ...${bind("password")} />
        <button type="submit" class="button primary" disabled=${isBusy}>Log in</button>
      </form>`
    }
    ${hasOidc && html`<${Button} href=${oidcStart} kind=${hasPassword ? undefined : "primary"}>Log in with single sign-on<//>`}
    <p class="hint">
      ${
        hasPassword || hasOidc
          ? "The console has the same users and rights as Kafka's clients."
          : "This node accepts neither a password nor single sign-on here. Open the console over HTTPS, with a client certificate if the node asks for one."
      }
    </p>
  <//>`;
}

/**
 * The layout of the pages before the login.
 * @param {{ title: string, children: Children }} props
 */
export function Gate({ title, children }) {
  useEffect(() => {
    document.title = title;
  }, [title]);
  return html`<main class="gate">
    <div class="card">
      <img src="icon.svg" alt="" width="40" height="40" />
      <h1>${title}</h1>
      ${children}
    </div>
  </main>`;
}
