// The list of subjects.

import { call, NODE_URL, path } from "../../lib/api.js";
import { count } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { usePolled } from "../../lib/list.js";
import { useResource } from "../../lib/resource.js";
import { link, navigate, replaceQuery } from "../../lib/route.js";
import { useMayChange } from "../../lib/session.js";
import { Badge, Button, Filter, passes } from "../../ui/controls.js";
import { useDialog } from "../../ui/dialog.js";
import { Card, Empty, Header, loaded } from "../../ui/page.js";
import { table } from "../../ui/table.js";
import { RegisterDialog } from "./register.js";
import { formatOf } from "./registry.js";

/** @import { Resource } from "../../lib/resource.js" */
/** @import { Version } from "./registry.js" */

/** Each row asks for its latest version. */
const PAGE_ROWS = 25;

/** @param {{ query: URLSearchParams }} props */
export function SubjectsPage({ query }) {
  /** @type {Resource<string[]>} */
  const subjects = usePolled("/subjects");
  const filter = query.get("q") ?? "";
  const { dialog, open, close } = useDialog();
  const register = () =>
    open(html`<${RegisterDialog} onDone=${(/** @type {string} */ subject) => navigate(link(["schemas", subject]))} onClose=${close} />`);
  const empty = html`<${Empty} icon="schemas" title="No schemas yet" command=${`schema.registry.url=${NODE_URL}`}>
    Every node is a schema registry for Avro, Protobuf and JSON Schema. Register a schema here, or give your serializers this setting:
  <//>`;
  return html`<${Header} title="Schemas" badges=${subjects.data && html`<${Badge}>${count(subjects.data.length)}<//>`}>
      ${useMayChange() && html`<${Button} kind="primary" icon="plus" onClick=${register}>Register schema<//>`}
    <//>
    <${Card}
      actions=${html`<${Filter} label="Filter subjects" value=${filter} onChange=${(/** @type {string} */ q) => replaceQuery({ q })} />`}
    >
      ${loaded(subjects, (names) =>
        names.length === 0
          ? empty
          : table(
              "Subjects",
              names.filter((name) => passes(filter, name)),
              [
                { title: "Subject", kind: "name", cell: (name) => html`<strong><a href=${link(["schemas", name])}>${name}</a></strong>` },
                { title: "Latest version", cell: (name) => html`<${Latest} subject=${name} />` },
                { title: "Search", kind: "actions", cell: searchButton },
              ],
              PAGE_ROWS,
            ),
      )}
    <//>
    ${dialog}`;
}

/** @param {string} subject */
function searchButton(subject) {
  const [, topic] = /^([\w.-]+)-(?:key|value)$/.exec(subject) ?? [];
  return (
    topic && html`<${Button} kind="quiet" icon="search" label=${`Search the records of ${topic}`} href=${link(["records"], { topic })} />`
  );
}

/** @param {{ subject: string }} props */
function Latest({ subject }) {
  /** @type {Resource<Version>} */
  const { data, problem } = useResource(subject, (signal) => call("GET", path`/subjects/${subject}/versions/latest`, { signal }));
  if (!data) return html`<span class="muted" aria-busy=${!problem}>${problem?.detail}</span>`;
  return html`<span class="latest"
    ><span><${Badge} tone="info">${formatOf(data)}<//></span
    ><span>Version ${data.version}</span><span class="muted">id ${data.id}</span></span
  >`;
}
