// Users, ACLs and quotas.

import { html } from "../../lib/html.js";
import { Header, Tabs } from "../../ui/page.js";
import { Acls, RightCheck } from "./acls.js";
import { Quotas } from "./quotas.js";
import { Users } from "./users.js";

/** @param {{ query: URLSearchParams }} props */
export function AccessPage({ query }) {
  const tab = query.get("tab") ?? "users";
  return html`<${Header} title="Access" />
    <${Tabs}
      current=${tab}
      tabs=${[
        ["users", "Users"],
        ["acls", "ACLs"],
        ["quotas", "Quotas"],
        ["check", "Check a right"],
      ]}
    />
    ${tab === "users" && html`<${Users} />`} ${tab === "acls" && html`<${Acls} filter=${query.get("q") ?? ""} />`}
    ${tab === "quotas" && html`<${Quotas} />`} ${tab === "check" && html`<${RightCheck} principal=${query.get("principal") ?? ""} />`}`;
}
