// The console below a path of a reverse proxy. A request beside that path is a fault.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

/** @import { Console } from "./browser.js" */

/**
 * @param {Console} ui
 * @param {string} prefix
 */
export async function enterBelowPath(ui, prefix) {
  await ui.page.goto(ui.origin + prefix);
  await ui.sees("Log in to Chronik");
  ui.origin += prefix;
  await ui.page.goto(`${ui.origin}/console`);
  await ui.sees("Log in to Chronik");
  assert.equal(ui.page.url(), `${ui.origin}/console/`);
}

/** @param {Console} ui */
export async function workBelowPath(ui) {
  await ui.visit("schemas", `schema.registry.url=${ui.origin}`);
  await ui.visit("records?topic=orders&live=true", "Following 6 partitions");
  await ui.press("Produce");
  await ui.submit({ Value: "through the proxy" }, "Produce");
  await ui.row("Records", "through the proxy");
  await ui.visit("records?topic=orders", "Complete");
  await ui.press("Export");
  const [download] = await Promise.all([ui.page.waitForEvent("download"), ui.submit({}, "Download")]);
  assert.match(readFileSync(await download.path(), "utf8"), /through the proxy/);
  await ui.press("Send hits");
  await ui.dialog.waitFor();
  await ui.fill({ Topic: "orders" });
  await ui.press("Preview");
  await ui.row("Preview", "through the proxy");
  await ui.dialog.getByRole("button", { name: /^Send \d/ }).click();
  await ui.sees(/^Sent \d+ records? to/);
  const paths = (await ui.page.context().cookies()).map((cookie) => cookie.path);
  assert.deepEqual(paths, [`${new URL(ui.origin).pathname}/`]);
  await ui.press("Log out");
  await ui.sees("Log in to Chronik");
  assert.deepEqual(await ui.page.context().cookies(), []);
}
