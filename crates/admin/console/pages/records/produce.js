// The dialog that writes a record.

import { call, Problem, path } from "../../lib/api.js";
import { html } from "../../lib/html.js";
import { isJson } from "../../lib/json.js";
import { useForm, useResource } from "../../lib/resource.js";
import { link } from "../../lib/route.js";
import { Field } from "../../ui/controls.js";
import { FormDialog } from "../../ui/dialog.js";
import { toast } from "../../ui/toast.js";
import { placeText } from "./record.js";

/** @import { Offset } from "../../lib/format.js" */
/** @import { Page } from "../../lib/list.js" */
/** @import { Resource } from "../../lib/resource.js" */

const TEXT_FORMS = [
  ["text", "Text"],
  ["base64", "Base64"],
  ["schema", "JSON, encoded by a schema"],
];

/** @param {{ topic?: string, onDone: () => void, onClose: () => void }} props */
export function ProduceDialog({ topic: given = "", onDone, onClose }) {
  const { values, bind } = useForm({
    topic: given,
    partition: "",
    key: "",
    keyForm: "text",
    value: "",
    valueForm: "text",
    subject: "",
    headers: "",
  });
  const topic = values.topic.trim();
  /** @type {Resource<Page<{ name: string }>>} */
  const topics = useResource(topic, (signal) => call("GET", "/api/v1/topics", { query: { q: topic, figures: "false" }, signal }));
  const produce = async () => {
    const key = dataJson(values.key === "" ? "null" : values.keyForm, values.key, `${topic}-key`);
    const value = dataJson(values.valueForm, values.value, values.subject.trim() || `${topic}-value`);
    const headers = JSON.stringify(
      values.headers
        .split("\n")
        .filter((line) => line.trim())
        .map(headerOf),
    );
    const partition = values.partition === "" ? "" : `,"partition":${Number(values.partition)}`;
    const body = `{"records":[{"key":${key},"value":${value},"headers":${headers}${partition}}]}`;
    /** @type {{ records: { partition: number, offset: Offset }[] }} */
    const {
      records: [written],
    } = await call("POST", path`/api/v1/topics/${topic}/records`, { body });
    const address = link(["records"], { topic, record: placeText({ topic, ...written }) });
    toast(html`Written to partition ${written.partition} at <a href=${address}>offset ${written.offset}</a>`);
    onDone();
  };
  return html`<${FormDialog} title="Produce a record" kind="wide" submit="Produce" onSubmit=${produce} onClose=${onClose}>
    <div class="field-row">
      <${Field} label="Topic" required suggestions=${topics.data?.items.map((one) => one.name) ?? []} ...${bind("topic")} />
      <${Field} label="Partition" type="number" min="0" placeholder="By the key" ...${bind("partition")} />
    </div>
    <div class="field-row">
      <${Field} label="Key" class="mono" placeholder="null" ...${bind("key")} />
      <${Field} label="Form of the key" options=${TEXT_FORMS} ...${bind("keyForm")} />
    </div>
    <div class="field-row">
      <${Field} label="Form of the value" options=${[...TEXT_FORMS, ["null", "Null, a tombstone"]]} ...${bind("valueForm")} />
      ${values.valueForm === "schema" && html`<${Field} label="Subject" placeholder=${`${topic}-value`} ...${bind("subject")} />`}
    </div>
    ${values.valueForm !== "null" && html`<${Field} label="Value" rows=${7} ...${bind("value")} />`}
    <${Field} label="Headers" rows=${2} placeholder="name=value" hint="One header in each line." ...${bind("headers")} />
  <//>`;
}

/**
 * Returns the JSON of a key or a value. The user's JSON is passed on as text, so that its numbers keep all digits.
 * @param {string} form
 * @param {string} text
 * @param {string} subject
 */
export function dataJson(form, text, subject) {
  if (form === "null") return "null";
  if (form !== "schema") return JSON.stringify(form === "base64" ? { base64: text.replace(/\s/g, "") } : text);
  if (!isJson(text)) throw new Problem({ title: "The text is not JSON", fix: `Write it as JSON that fits the schema of ${subject}.` });
  return `{"json":${text},"subject":${JSON.stringify(subject)}}`;
}

/** @param {string} line */
export function headerOf(line) {
  const [name, ...rest] = line.split("=");
  return { name: name.trim(), value: rest.length ? rest.join("=") : null };
}
