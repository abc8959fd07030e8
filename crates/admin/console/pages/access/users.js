// The users that log in with a password.

import { useState } from "preact/hooks";
import { call, path } from "../../lib/api.js";
import { html } from "../../lib/html.js";
import { useList } from "../../lib/list.js";
import { useForm } from "../../lib/resource.js";
import { link } from "../../lib/route.js";
import { useMayChange } from "../../lib/session.js";
import { Badge, Button, Field, Filter } from "../../ui/controls.js";
import { DeleteDialog, FormDialog, useDialog } from "../../ui/dialog.js";
import { Card, Empty } from "../../ui/page.js";
import { listTable } from "../../ui/table.js";
import { toast } from "../../ui/toast.js";

/** @import { List } from "../../lib/list.js" */
/** @typedef {{ name: string, credentials: { mechanism: string, iterations: number }[] }} User */

export function Users() {
  const [filter, setFilter] = useState("");
  /** @type {List<User>} */
  const users = useList("/api/v1/users", { q: filter });
  const { dialog, open, close } = useDialog();
  const mayChange = useMayChange();
  const edit = (/** @type {User | undefined} */ user) =>
    open(html`<${PasswordDialog} user=${user} onDone=${users.reload} onClose=${close} />`);
  const askToDelete = (/** @type {User} */ { name }) => {
    const remove = async () => {
      await call("DELETE", path`/api/v1/users/${name}`);
      toast(html`Deleted the user <strong>${name}</strong>`);
      users.reload();
    };
    open(
      html`<${DeleteDialog} title="Delete the user" name=${name} onSubmit=${remove} onClose=${close}>
        This deletes the password of <strong>${name}</strong> and ends the user's connections. The ACLs and quotas stay.
      <//>`,
    );
  };
  const tools = html`<${Filter} label="Filter users" value=${filter} onChange=${setFilter} />
    ${mayChange && html`<${Button} kind="primary" icon="plus" onClick=${() => edit(undefined)}>Create user<//>`}`;
  const empty =
    !filter &&
    html`<${Empty} icon="access" title="No users yet">
      A user logs in with a password on a listener with SASL. Clients with a certificate or a token need no user.
    <//>`;
  return html`<${Card} actions=${tools}>
      ${listTable("Users", users, empty, [
        { title: "User", kind: "name", cell: (user) => html`<strong>${user.name}</strong>` },
        {
          title: "Mechanisms",
          isMinor: true,
          cell: (user) => user.credentials.map((one) => html`<${Badge} title=${`${one.iterations} iterations`}>${one.mechanism}<//>`),
        },
        {
          title: "Rights",
          cell: ({ name }) =>
            html`<a href=${link(["access"], { tab: "acls", q: `User:${name}` })}>ACLs</a> ·
              <a href=${link(["access"], { tab: "check", principal: `User:${name}` })}>Check</a>`,
        },
        mayChange && {
          title: "Change",
          kind: "actions",
          cell: (user) =>
            html`<${Button} kind="quiet" icon="edit" label=${`Set the password of ${user.name}`} onClick=${() => edit(user)} />
              <${Button} kind="quiet" icon="trash" label=${`Delete ${user.name}`} onClick=${() => askToDelete(user)} />`,
        },
      ])}
    <//>
    ${dialog}`;
}

/** @param {{ user?: User, onDone: () => void, onClose: () => void }} props */
function PasswordDialog({ user, onDone, onClose }) {
  const { values, bind } = useForm({ name: user?.name ?? "", password: "" });
  const save = async () => {
    const body = { password: values.password, mechanisms: user?.credentials.map((one) => one.mechanism) };
    await call("PUT", path`/api/v1/users/${values.name}`, { body });
    toast(html`Set the password of <strong>${values.name}</strong>`);
    onDone();
  };
  return html`<${FormDialog}
    title=${user ? `Set the password of ${user.name}` : "Create a user"}
    submit="Save"
    onSubmit=${save}
    onClose=${onClose}
  >
    ${!user && html`<${Field} label="Name" required hint="If this user exists, the password is replaced." ...${bind("name")} />`}
    <${Field} label="Password" type="password" autocomplete="new-password" required ...${bind("password")} />
  <//>`;
}
