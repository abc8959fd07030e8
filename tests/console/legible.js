// Integers, escapes and stack traces as the console shows them, and its exports.

import assert from "node:assert/strict";
import { join } from "node:path";
import { NARROW, WIDE } from "./browser.js";

/** @import { Console } from "./browser.js" */

/**
 * A search for each shown text finds its record.
 * @param {Console} ui
 */
export async function legibleRecords(ui) {
  await ui.visit("records?topic=letters");
  await ui.row("Records", "4711", "Müller");
  const coloured = await ui.row("Records", "-7", "ERROR");
  assert.equal(await coloured.locator(".control-code").count(), 2);
  const texts = [await coloured.locator(".preview").last().innerText()];
  await ui.check("legible-list");

  await ui.visit("records?topic=letters&q=4711+Müller&record=letters:0:0", "Neighbours", "offset: 9007199254740993");
  const block = (/** @type {string} */ name) => ui.dialog.getByRole("group", { name, exact: true });
  assert.deepEqual(await ui.dialog.locator(".facts mark, .code mark").allInnerTexts(), ["4711", "Müller"]);
  const [trace, value] = [await block("stacktrace").innerText(), await block("Value").innerText()];
  assert.match(trace, /declined\n\tat shop/);
  assert.match(value, /"Müller 😀",\n {2}"path": "C:\\\\new \\"a\\" \\u202e",\n.*declined\n {4}\tat shop/);
  await ui.check("legible-record");
  await ui.page.setViewportSize(NARROW);
  await ui.press("Fields");
  await ui.row("Fields", "name", "Müller");
  await ui.check("legible-fields-narrow");
  await ui.page.setViewportSize(WIDE);
  await ui.press("Text");
  await ui.sees(String.raw`M\u00fcller`);
  await ui.press("Find the records with this key");
  await ui.page.waitForURL(/key%3A%224711%22/);

  for (const text of [...texts, trace, value, "offset: 9007199254740993"]) {
    await ui.visit("topics", "Worst lag");
    await ui.visit(`records?topic=letters&q=${encodeURIComponent(`~"${text.replace(/["\\]/g, "\\$&")}"`)}`, /^1 record$/);
  }
}

/**
 * @param {Console} ui
 * @param {string} directory
 */
export async function saveExports(ui, directory) {
  await ui.visit("records?topic=letters", /^2 records$/);
  for (const format of ["jsonl", "csv"]) {
    await ui.press("Export");
    await ui.dialog.waitFor();
    await ui.fill({ Format: format, Order: "oldest" });
    await ui.check(`export-${format}`);
    const [download] = await Promise.all([ui.page.waitForEvent("download"), ui.submit({}, "Download")]);
    await download.saveAs(join(directory, download.suggestedFilename()));
  }
}
