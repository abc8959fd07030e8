// The dialog that registers a schema, or says why the registry refuses it.

import { useState } from "preact/hooks";
import { call, Problem, path } from "../../lib/api.js";
import { label } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { indented } from "../../lib/json.js";
import { useAction, useForm } from "../../lib/resource.js";
import { Button, Field } from "../../ui/controls.js";
import { FormDialog, STAYS_OPEN } from "../../ui/dialog.js";
import { Notice, ProblemNotice } from "../../ui/page.js";
import { toast } from "../../ui/toast.js";
import { FORMATS, refusalOf } from "./registry.js";

/** @import { Version } from "./registry.js" */
/** @typedef {{ is_compatible: boolean, messages: string[] }} Verdict */

/** @param {{ latest?: Version, onDone: (subject: string) => void, onClose: () => void }} props */
export function RegisterDialog({ latest, onDone, onClose }) {
  const { values, bind } = useForm({
    subject: latest?.subject ?? "",
    schemaType: latest?.schemaType ?? "AVRO",
    schema: indented(latest?.schema ?? ""),
    references: latest?.references?.map(({ name, subject, version }) => `${name} ${subject} ${version}`).join("\n") ?? "",
  });
  const subject = values.subject.trim();
  const [checked, setChecked] = useState(/** @type {{ values: object, verdict: Verdict } | null} */ (null));
  const checking = useAction();
  const body = () => ({ schema: values.schema, schemaType: values.schemaType, references: referencesOf(values.references) });
  const check = async () => {
    /** @type {Verdict} */
    const verdict = await call("POST", path`/compatibility/subjects/${subject}/versions`, { query: { verbose: true }, body: body() });
    setChecked({ values, verdict });
    return verdict.is_compatible;
  };
  const register = async () => {
    // A refused registration has its reasons in one text; the check lists them.
    if (latest && !(await check())) return STAYS_OPEN;
    /** @type {{ id: number }} */
    const { id } = await call("POST", path`/subjects/${subject}/versions`, { body: body() });
    toast(`The schema has the id ${id}`);
    onDone(subject);
  };
  const checkButton = latest && html`<${Button} disabled=${checking.isBusy} onClick=${() => checking.run(check)}>Check<//>`;
  return html`<${FormDialog}
    title=${latest ? "Register a new version" : "Register a schema"}
    kind="wide"
    submit="Register"
    actions=${checkButton}
    onSubmit=${register}
    onClose=${onClose}
  >
    <div class="field-row">
      <${Field} label="Subject" required readonly=${Boolean(latest)} placeholder="orders-value" ...${bind("subject")} />
      <${Field} label="Format" options=${[...FORMATS]} ...${bind("schemaType")} />
    </div>
    <${Field} label="Schema" rows=${12} required ...${bind("schema")} />
    <${Field} label="References" rows=${1} placeholder="name subject version" ...${bind("references")} />
    <${ProblemNotice} problem=${checking.problem} />
    ${checked?.values === values && html`<${Result} verdict=${checked.verdict} />`}
  <//>`;
}

/** @param {{ verdict: Verdict }} props */
function Result({ verdict }) {
  if (verdict.is_compatible) return html`<${Notice} tone="good" title="The schema is compatible" />`;
  const { reasons, version, level } = refusalOf(verdict.messages);
  const title =
    version && level ? `Not ${label(level).toLowerCase()} compatible with version ${version}` : "The registry refuses this schema";
  return html`<${Notice} tone="bad" title=${title}>
    <ul class="reasons">
      ${reasons.map(({ kind, text }) => html`<li>${text} ${kind && html`<code>${kind}</code>`}</li>`)}
    </ul>
  <//>`;
}

/** @param {string} text */
function referencesOf(text) {
  return text
    .split("\n")
    .filter((line) => line.trim())
    .map((line) => {
      const [, name, subject, version] = /^\s*(\S+)\s+(.+?)\s+(-?\d+)\s*$/.exec(line) ?? [];
      if (!name)
        throw new Problem({ title: "A reference is incomplete", detail: line, fix: "Write its name, subject and version in one line." });
      return { name, subject, version: Number(version) };
    });
}
