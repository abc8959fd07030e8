// Records are sent again. tests/e2e/cases/resend.py writes them, and checks the bytes that arrive.

import assert from "node:assert/strict";
import { NARROW } from "./browser.js";

/** @import { Console } from "./browser.js" */

/** @param {Console} ui */
export async function sendDeadLetters(ui) {
  await ui.visit("records?topic=dead-letters&q=timeout", "8 records");
  await ui.press("Send hits");
  await ui.dialog.waitFor();
  await ui.press("Preview");
  await ui.row("Targets", "payments", "4");
  await ui.row("Preview", "dead-letters/0@1", "payments/0", "cust-1");
  await ui.check("resend-hits");

  await ui.dialog.getByLabel("Keep the timestamps").check();
  assert.ok(await ui.dialog.getByRole("button", { name: "Send", exact: true }).isDisabled(), "a change needs a new preview");
  await ui.press("Preview");
  await ui.press("Send 8 records");
  await ui.sees(/^4 of 8 records sent$/);
  await ui.check("resend-partial");

  await ui.page.route("**/records:resend", (route) => route.fulfill({ contentType: "text/event-stream", body: ": keep-alive\n\n" }), {
    times: 1,
  });
  await ui.press("Send the other 4");
  await ui.sees("4 of 8 records sent, and possibly more");
  await ui.page.evaluate(async () => {
    const body = JSON.stringify({ configs: { "message.timestamp.before.max.ms": "86400000" } });
    await fetch("../api/v1/topics/payments", { method: "PATCH", headers: { "Content-Type": "application/json" }, body });
  });
  await ui.submit({}, "Send the other 4");
  await ui.sees("Sent 8 records to");
}

/** @param {Console} ui */
export async function sendRecordAgain(ui) {
  await preview(ui, 0, { "Send to": "origin" });
  await ui.sees("The record mixed/0@0 has no header");
  await ui.fill({ "Send to": "topic" });
  await ui.press("Preview");
  await ui.submit({}, "Send 1 record");

  await preview(ui, 0, { Value: "text", "New value": "one\nthree" });
  await ui.row("Preview", "three");
  await ui.check("resend-edit");
  await ui.submit({}, "Send 1 record");

  await ui.page.setViewportSize(NARROW);
  await ui.visit("records?topic=mixed&record=mixed:0:1", "Send again");
  await ui.check("resend-record-narrow");
  await preview(ui, 1, { Value: "schema", "New value": "3" });
  await ui.row("Preview", "3");
  await ui.check("resend-narrow");
  await ui.submit({}, "Send 1 record");
}

/**
 * @param {Console} ui
 * @param {number} offset
 * @param {Record<string, string>} values
 */
async function preview(ui, offset, values) {
  await ui.visit(`records?topic=mixed&record=mixed:0:${offset}`, "Send again");
  await ui.press("Send again");
  await ui.sees("Send the record again");
  await ui.fill(values);
  await ui.press("Preview");
}
