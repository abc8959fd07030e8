// One subject: two of its versions side by side, and its compatibility level.

import { h } from "preact";
import { useMemo } from "preact/hooks";
import { call, path } from "../../lib/api.js";
import { align } from "../../lib/diff.js";
import { count, label } from "../../lib/format.js";
import { classes, html } from "../../lib/html.js";
import { indented } from "../../lib/json.js";
import { textOf, useForm, useResource } from "../../lib/resource.js";
import { link, navigate, replaceQuery } from "../../lib/route.js";
import { useMayChange } from "../../lib/session.js";
import { Code } from "../../ui/code.js";
import { Badge, Button, CopyButton, Field, Select } from "../../ui/controls.js";
import { DeleteDialog, FormDialog, useDialog } from "../../ui/dialog.js";
import { Card, Figures, Header, loaded } from "../../ui/page.js";
import { toast } from "../../ui/toast.js";
import { RegisterDialog } from "./register.js";
import { formatOf, LEVELS } from "./registry.js";

/** @import { Line } from "../../lib/diff.js" */
/** @import { Resource } from "../../lib/resource.js" */
/** @import { Version } from "./registry.js" */

/** @param {{ name: string, query: URLSearchParams }} props */
export function SubjectPage({ name, query }) {
  const target = path`/subjects/${name}`;
  const found = useResource(name, async (signal) => {
    /** @type {[number[], Version, { compatibilityLevel: string }]} */
    const [versions, latest, config] = await Promise.all([
      call("GET", `${target}/versions`, { signal }),
      call("GET", `${target}/versions/latest`, { signal }),
      call("GET", path`/config/${name}`, { query: { defaultToGlobal: true }, signal }),
    ]);
    return { versions, latest, level: config.compatibilityLevel };
  });
  const { dialog, open, close } = useDialog();
  const showLatest = () => {
    replaceQuery({ version: null, against: null });
    found.reload();
  };
  const remove = async () => {
    await call("DELETE", target);
    toast(html`Deleted the subject <strong>${name}</strong>`);
    navigate(link(["schemas"]));
  };
  const askToDelete = () =>
    open(
      html`<${DeleteDialog} title="Delete the subject" name=${name} onSubmit=${remove} onClose=${close}>
        This deletes all versions of <strong>${name}</strong>. Their ids still resolve, so existing records stay readable.
      <//>`,
    );
  const { data } = found;
  return html`<${Header}
      title=${name}
      parent=${["Schemas", link(["schemas"])]}
      badges=${data && html`<${Badge} tone="info">${formatOf(data.latest)}<//>`}
    >
      ${
        useMayChange() &&
        data &&
        html`<${Button} icon="trash" label="Delete the subject" onClick=${askToDelete} />
          <${Button}
            icon="edit"
            onClick=${() => open(html`<${LevelDialog} subject=${name} level=${data.level} onDone=${found.reload} onClose=${close} />`)}
            >Compatibility<//
          >
          <${Button}
            kind="primary"
            icon="plus"
            onClick=${() => open(html`<${RegisterDialog} latest=${data.latest} onDone=${showLatest} onClose=${close} />`)}
            >New version<//
          >`
      }
    <//>
    ${loaded(
      found,
      ({ versions, latest, level }) =>
        html` <${Figures}
            items=${[
              ["Latest version", latest.version, `schema id ${latest.id}`],
              ["Versions", count(versions.length)],
              ["Compatibility", label(level), LEVELS.get(level)],
            ]}
          />
          <${Versions} target=${target} versions=${versions} query=${query} />`,
    )}
    ${dialog}`;
}

/** @param {{ target: string, versions: number[], query: URLSearchParams }} props */
function Versions({ target, versions, query }) {
  const chosen = (/** @type {string} */ name) => versions.find((number) => String(number) === query.get(name));
  const number = chosen("version") ?? versions[versions.length - 1];
  const against = query.get("against") === "none" ? undefined : (chosen("against") ?? versions.findLast((one) => one < number));
  /** @type {Resource<Version[]>} */
  const found = useResource(`${against} ${number}`, (signal) =>
    Promise.all([number, against].filter(Boolean).map((one) => call("GET", `${target}/versions/${one}`, { signal }))),
  );
  const options = versions.toReversed().map((one) => [String(one), `Version ${one}`]);
  const tools = html`<div class="actions">
      <${Select}
        aria-label="Version"
        options=${options}
        value=${String(number)}
        onChange=${(/** @type {Event} */ event) => replaceQuery({ version: textOf(event), against: null })}
      />
      ${
        versions.length > 1 &&
        html`<span class="muted">compared with</span>
          <${Select}
            aria-label="Version to compare with"
            options=${[["none", "None"], ...options]}
            value=${String(against ?? "none")}
            onChange=${(/** @type {Event} */ event) => replaceQuery({ against: textOf(event) })}
          />`
      }
    </div>
    ${found.data && html`<${CopyButton} text=${found.data[0].schema} label=${`Copy version ${number}`} />`}`;
  return html`<${Card} actions=${tools}>${loaded(found, ([version, other]) => html`<${SideBySide} left=${other} right=${version} />`)}<//>`;
}

/** @param {{ left?: Version, right: Version }} props */
function SideBySide({ left, right }) {
  const rows = useMemo(() => align(indented((left ?? right).schema), indented(right.schema)), [left, right]);
  const heading = (/** @type {Version} */ { version, id, references = [] }) =>
    html`<th scope="col">
      Version ${version} <span class="muted">id ${id}</span>
      ${references.map((one) => html`<div>Refers to <a href=${link(["schemas", one.subject], { version: one.version })}>${one.subject}, version ${one.version}</a></div>`)}
    </th>`;
  const cell = (/** @type {Line | undefined} */ line, /** @type {"del" | "ins" | false} */ change) => {
    if (!line) return html`<td class="gap" />`;
    const [indent] = /^\s*/.exec(line.text) ?? [""];
    const code = html`${indent}<${Code} text=${line.text.slice(indent.length)} isJson=${right.schemaType !== "PROTOBUF"} />`;
    const number = html`<span class="line-number">${line.number}</span>`;
    return html`<td class=${classes(change)}><div>${number}${h(change || "span", null, code)}</div></td>`;
  };
  return html`<div class="table-scroll" tabindex="0" role="group" aria-label="Versions">
    <table class="diff" aria-label="Versions">
      <thead>
        <tr>
          ${left && heading(left)}${heading(right)}
        </tr>
      </thead>
      <tbody>
        ${rows.map(
          (row) =>
            html`<tr>
              ${left && cell(row.left, row.isChanged && "del")}${cell(row.right, row.isChanged && "ins")}
            </tr>`,
        )}
      </tbody>
    </table>
  </div>`;
}

/** @param {{ subject: string, level: string, onDone: () => void, onClose: () => void }} props */
function LevelDialog({ subject, level, onDone, onClose }) {
  const { values, bind } = useForm({ compatibility: level });
  const save = async () => {
    await call("PUT", path`/config/${subject}`, { body: values });
    toast("Changed the compatibility level");
    onDone();
  };
  return html`<${FormDialog} title="Compatibility" submit="Save" onSubmit=${save} onClose=${onClose}>
    <${Field}
      label="Level"
      options=${[...LEVELS.keys()].map((one) => [one, label(one)])}
      hint=${LEVELS.get(values.compatibility)}
      ...${bind("compatibility")}
    />
  <//>`;
}
