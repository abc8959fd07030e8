// The links page, with the clusters of tests/e2e/cases/links_console.py.

import assert from "node:assert/strict";
import { NARROW } from "./browser.js";

/** @import { Console } from "./browser.js" */

const TOPICS = "Topics of links";

/** @param {Console} ui */
export async function linkedTopics(ui) {
  await ui.visit("links");
  await ui.row("Links", "east", "UP");
  await ui.row(TOPICS, "orders", "COPYING", "Only records in flight");
  await ui.row(TOPICS, "payments", "PAUSED", "chronik-server link resume payments");
  await ui.row(TOPICS, "refunds", "FAILED_OVER");
  await ui.row(TOPICS, "customers", "NAME_TAKEN", "prefix");
  await ui.check("links");

  await ui.press("In trouble");
  await showsOnly(ui, "customers");
  await ui.press("Opened");
  await showsOnly(ui, "refunds");
  await ui.press("All");
  await ui.fill({ "Filter topics": "paused" });
  await showsOnly(ui, "payments");
}

/** @param {Console} ui */
export async function lostSource(ui) {
  await ui.visit("cluster", "Link east is UNREACHABLE");
  await ui.visit("links");
  await ui.row("Links", "east", "UNREACHABLE");
  await ui.row(TOPICS, "orders", "UNREACHABLE", "chronik-server link failover orders", "the source has received in the last");
  await ui.check("links-unreachable");
  await ui.page.setViewportSize(NARROW);
  await ui.check("links-narrow");
}

/**
 * @param {Console} ui
 * @param {string} topic
 */
async function showsOnly(ui, topic) {
  const names = ui.page.getByRole("table", { name: TOPICS }).locator("tbody strong");
  await names.filter({ hasNotText: topic }).first().waitFor({ state: "detached" });
  assert.deepEqual(await names.allInnerTexts(), [topic]);
}
