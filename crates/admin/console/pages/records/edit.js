// The editor for the key or the value of a record that is sent again. A part that the user leaves alone is not in the request,
// so the node takes its stored bytes.

import { useMemo } from "preact/hooks";
import { call, path } from "../../lib/api.js";
import { html } from "../../lib/html.js";
import { useForm, useResource } from "../../lib/resource.js";
import { Field } from "../../ui/controls.js";
import { bytesOf } from "./hits.js";
import { dataJson } from "./produce.js";

/** @import { Resource } from "../../lib/resource.js" */
/** @import { Data } from "./record.js" */

const FORMS = [
  ["stored", "As stored"],
  ["text", "Edit as text"],
  ["base64", "Edit as Base64"],
  ["schema", "Edit as JSON with a schema"],
  ["null", "Null"],
];

/**
 * Returns the choice of the form, the fields of that form, their state, and a function that gives the member of the request.
 * @param {"key" | "value"} part
 * @param {Data | null | undefined} data
 */
export function useEditor(part, data) {
  const base64 = useMemo(() => (data ? btoa(Array.from(bytesOf(data), (byte) => String.fromCharCode(byte)).join("")) : ""), [data]);
  const { values, bind } = useForm({ form: "stored", text: data?.text ?? "", base64, subject: "", message: "" });
  const { form } = values;
  const id = form === "schema" ? data?.schema?.id : undefined;
  /** @type {Resource<{ subject: string, version: number }[]>} */
  const versions = useResource(String(id), async (signal) =>
    id === undefined ? [] : call("GET", path`/schemas/ids/${id}/versions`, { signal }),
  );
  const own = values.subject.trim() ? undefined : versions.data?.[0];
  const subject = own?.subject ?? values.subject.trim();

  const member = () => {
    if (form === "stored") return "";
    // A text area returns line feeds, whatever it was given.
    const hasOnlyCrLf = data?.text.includes("\r\n") && !/(?<!\r)\n/.test(data.text);
    const text = hasOnlyCrLf ? values.text.replace(/\r?\n/g, "\r\n") : values.text;
    const json = dataJson(form, form === "base64" ? values.base64 : text, subject);
    const rest = JSON.stringify({ version: own?.version ?? null, message: values.message.trim() || null });
    return `"${part}":${form === "schema" ? `${json.slice(0, -1)},${rest.slice(1)}` : json},`;
  };
  const choice = html`<${Field} label=${part === "key" ? "Key" : "Value"} options=${FORMS} ...${bind("form")} />`;
  const schema = html`<div class="field-row">
    <${Field} label=${`Subject of the ${part}`} placeholder=${own && `${own.subject}, version ${own.version}`} ...${bind("subject")} />
    ${data?.schema?.type === "PROTOBUF" && html`<${Field} label=${`Message of the ${part}`} placeholder="The first of the schema" ...${bind("message")} />`}
  </div>`;
  const hint =
    form === "text" && data?.base64 !== undefined && `The stored ${part} is not plain text, so this text does not have its bytes.`;
  const fields =
    !["stored", "null"].includes(form) &&
    html`<${Field} label=${`New ${part}`} rows=${part === "key" ? 1 : 5} hint=${hint} ...${bind(form === "base64" ? "base64" : "text")} />
      ${form === "schema" && schema}`;
  return { choice, fields, state: [values, own], member, isLoading: id !== undefined && versions.isLoading };
}
