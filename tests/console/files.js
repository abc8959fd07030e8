// Checks the console's files: the server lists each, they stay within their size, and the vendored ones are those of the
// pinned packages. `cargo xtask lint` runs it.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { fileURLToPath } from "node:url";

const CONSOLE = fileURLToPath(new URL("../../crates/admin/console", import.meta.url));
const BYTES_MAX = 500_000;
const NOT_SERVED = ["vendor/README.md", "vendor/SHA256SUMS"];

const ORIGINS = {
  "hooks.mjs": "preact/hooks/dist/hooks.mjs",
  "htm.LICENSE": "htm/LICENSE",
  "htm.mjs": "htm/dist/htm.mjs",
  "preact.LICENSE": "preact/LICENSE",
  "preact.mjs": "preact/dist/preact.mjs",
  "uPlot.LICENSE": "uplot/LICENSE",
  "uPlot.iife.min.js": "uplot/dist/uPlot.iife.min.js",
  "uPlot.min.css": "uplot/dist/uPlot.min.css",
};

const names = readdirSync(CONSOLE, { recursive: true, encoding: "utf8" });
const files = names.filter((name) => statSync(`${CONSOLE}/${name}`).isFile() && !NOT_SERVED.includes(name)).sort();
const listed = [...readFileSync(`${CONSOLE}/../src/console.rs`, "utf8").matchAll(/^ {4}"(\S+)",$/gm)].map((match) => match[1]);
assert.deepEqual(listed, files, "FILES in console.rs must list the files of the console, in order");

const size = files.reduce((total, name) => total + statSync(`${CONSOLE}/${name}`).size, 0);
assert.ok(size <= BYTES_MAX, `the console has ${size} bytes, and the limit is ${BYTES_MAX}`);

const digest = (/** @type {string} */ file) => createHash("sha256").update(readFileSync(file, "utf8")).digest("hex");
const sums = readFileSync(`${CONSOLE}/vendor/SHA256SUMS`, "utf8");
assert.deepEqual(
  files.filter((name) => name.startsWith("vendor/")),
  Object.keys(ORIGINS).map((name) => `vendor/${name}`),
);
for (const [name, origin] of Object.entries(ORIGINS)) {
  const found = digest(`${CONSOLE}/vendor/${name}`);
  assert.ok(sums.includes(`${found}  ${name}\n`), `vendor/${name} does not have the checksum in SHA256SUMS`);
  assert.equal(found, digest(`${process.env.E2E_CONSOLE_TOOLS}/node_modules/${origin}`), `vendor/${name} is not ${origin}`);
}
