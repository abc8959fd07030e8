// The schema registry's documents, which are those of Confluent's REST API.

/** @typedef {{ name: string, subject: string, version: number }} Reference */
/** @typedef {{ subject: string, version: number, id: number, schema: string, schemaType?: string, references?: Reference[] }} Version */
/** @typedef {{ kind?: string, text: string }} Reason */

export const FORMATS = new Map([
  ["AVRO", "Avro"],
  ["PROTOBUF", "Protobuf"],
  ["JSON", "JSON Schema"],
]);

export const LEVELS = new Map([
  ["BACKWARD", "A new schema reads the records of the last version."],
  ["BACKWARD_TRANSITIVE", "A new schema reads the records of all versions."],
  ["FORWARD", "The last version reads the records of a new schema."],
  ["FORWARD_TRANSITIVE", "All versions read the records of a new schema."],
  ["FULL", "A new schema and the last version read each other's records."],
  ["FULL_TRANSITIVE", "A new schema and all versions read each other's records."],
  ["NONE", "Any new schema is accepted."],
]);

/** @param {Version} version */
export function formatOf(version) {
  return FORMATS.get(version.schemaType ?? "AVRO") ?? version.schemaType;
}

/**
 * Reads the verbose messages of a refusal. They look like `{errorType:'KIND', description:'…', additionalInfo:'…'}`, and
 * the last ones name the version and the level.
 * @param {string[]} messages
 * @returns {{ reasons: Reason[], version?: string, level?: string }}
 */
export function refusalOf(messages) {
  const find = (/** @type {RegExp} */ pattern) => messages.map((message) => pattern.exec(message)?.[1]).find(Boolean);
  const reasons = messages
    .filter((message) => !/^\{(oldSchema|validateFields)/.test(message))
    .map((message) => {
      const [, kind, text = message] = /^\{errorType:'(\w+)', description:'(.*?)'(?:, additionalInfo:'.*')?\}$/s.exec(message) ?? [];
      return { kind, text };
    });
  return { reasons, version: find(/^\{oldSchemaVersion: (\d+)/), level: find(/^\{validateFields.*compatibility: '(\w+)'/) };
}
