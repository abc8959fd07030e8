// The table on a topic's page. tests/e2e/cases/table_catalogs.py writes the topics.

import assert from "node:assert/strict";
import { NARROW } from "./browser.js";

/** @import { Console } from "./browser.js" */

/** @param {Console} ui */
export async function showTable(ui) {
  ui.refusals.add("404");
  await ui.visit("topics/orders?tab=table", "This topic has no table");
  await ui.check("table-none");
  await ui.press("Create the table");
  await ui.dialog.getByRole("button", { name: "Create", exact: true }).click();
  await ui.row("Columns", "count", "long");
  await ui.sees("_error IS NOT NULL");
  await ui.sees(/TYPE iceberg/);
  assert.equal(await ui.page.locator("#injected").count(), 0, "the name of a column stays text");
  await ui.check("table");
  await ui.press("Spark");
  await ui.sees(/spark-sql --packages/);

  await ui.page.setViewportSize(NARROW);
  await ui.visit("topics/stopped?tab=table", "The table is stopped");
  await ui.check("table-stopped");
}
