// Changes topics, groups, schemas and access through the console.

import assert from "node:assert/strict";

/** @import { Console } from "./browser.js" */

/** @param {Console} ui */
export async function changeTopic(ui) {
  await ui.visit("topics", "payments");
  await ui.press("Create topic");
  await ui.fill({ Name: "returns", Partitions: "2", "Other configs": "retention.mss=1" });
  ui.refusals.add("400");
  await ui.press("Create");
  await ui.dialog.getByRole("alert").getByText("retention.mss").waitFor();
  await ui.check("create-topic");
  await ui.submit({ Retention: "1 day", "Other configs": "" }, "Create");
  await ui.sees("in 2 partitions");
  await ui.press("Add partitions");
  await ui.submit({ "Partitions in all": "60" }, "Add");
  await ui.sees("1 to 50 of 60");
  await ui.press("Next");
  await ui.row("Partitions", /^59/);

  await ui.visit("topics/returns?tab=configs");
  await ui.row("Configs", /^retention\.ms/, "86400000", "topic");
  await ui.press("Change retention.ms");
  await ui.check("change-config");
  await ui.submit({ Value: "7200000" }, "Save");
  await ui.row("Configs", /^retention\.ms/, "2 h");
  await ui.press("Change retention.ms");
  await ui.dialog.getByRole("checkbox").check();
  await ui.submit({}, "Save");
  await ui.row("Configs", /^retention\.ms/, /default|broker/);
  await ui.press("Set a config");
  await ui.submit({ Name: "chronik.search.enable", Value: "true" }, "Save");
  await ui.row("Configs", "chronik.search.enable", "true");

  await ui.press("Delete the topic");
  assert.ok(await ui.dialog.getByRole("button", { name: "Delete" }).isDisabled());
  // A poll may still ask for the deleted topic.
  ui.refusals.add("404");
  await ui.submit({ "Type the name to confirm": "returns" }, "Delete");
  await ui.row("Topics", "orders");
  await ui.page.getByRole("link", { name: "returns", exact: true }).waitFor({ state: "detached" });
  await ui.press("Records");
  await ui.page.locator("tbody tr:first-child", { hasText: "orders" }).waitFor();
}

/** @param {Console} ui */
export async function resetGroup(ui) {
  const lag = (/** @type {string} */ text) =>
    ui.page
      .locator(".figures dd")
      .first()
      .filter({ hasText: new RegExp(`^\\s*${text}\\s*offsets`) })
      .waitFor();
  await ui.visit("groups/analytics");
  await lag("2,400");
  await ui.press("Reset offsets");
  await ui.sees("600 records read again, 0 skipped");
  await ui.fill({ "Reset to": "Shift by records" });
  await ui.fill({ Records: "-10" });
  await ui.sees("60 records read again");
  await ui.check("reset");
  await ui.submit({}, "Reset");
  await lag("2,460");
  await ui.check("reset-done");
  await ui.press("Undo");
  await lag("2,400");

  await ui.visit("groups/billing", "Stable");
  await ui.press("Reset offsets");
  await ui.sees("Stop its consumers before the reset");
  await ui.press("Cancel");

  await ui.visit("groups/analytics", "Committed");
  await ui.press("Delete the group");
  ui.refusals.add("404");
  await ui.submit({ "Type the name to confirm": "analytics" }, "Delete");
  await ui.row("Groups", "billing");
  await ui.page.getByRole("link", { name: "analytics" }).waitFor({ state: "detached" });
}

/** @param {Console} ui */
export async function changeSchema(ui) {
  const { page } = ui;
  const schema = (/** @type {string} */ fields) => `{"type":"record","name":"Ticket","fields":[{"name":"id","type":"long"}${fields}]}`;
  await ui.visit("schemas", "shipments-value");
  await ui.press("Register schema");
  await ui.submit({ Subject: "tickets/<b>", Schema: schema("") }, "Register");
  await ui.sees("Latest version");
  await ui.press("New version");
  await ui.fill({ Schema: schema(',{"name":"seat","type":"string"}') });
  await ui.press("Register");
  await ui.sees("Not backward compatible with version 1");
  assert.match(await page.locator(".reasons").innerText(), /^[^{]*seat[^{]*READER_FIELD_MISSING_DEFAULT_VALUE$/);
  await ui.check("refused-schema");
  await ui.submit({ Schema: schema(',{"name":"seat","type":"string","default":""}') }, "Register");
  await page.locator("ins", { hasText: '"seat"' }).waitFor();
  assert.equal(await page.locator("del").count(), 0);
  await ui.press("Compatibility");
  await ui.submit({ Level: "FULL_TRANSITIVE" }, "Save");
  await ui.sees("Full transitive");

  await ui.visit("records?topic=shipments&q=order_id:9007199254740993", "No record matches");
  await ui.press("Produce");
  await ui.submit(
    { "Form of the value": "schema", Value: '{"order_id":9007199254740993,"status":"lost","weight_grams":1,"carrier":"none"}' },
    "Produce",
  );
  await ui.row("Records", "9007199254740993");

  await ui.visit(`schemas/${encodeURIComponent("tickets/<b>")}`, "Latest version");
  await ui.press("Delete the subject");
  await ui.submit({ "Type the name to confirm": "tickets/<b>" }, "Delete");
  await ui.row("Subjects", "shipments-value");
  await page.getByRole("link", { name: "tickets" }).waitFor({ state: "detached" });
}

/**
 * Needs ACLs.
 * @param {Console} ui
 */
export async function changeAccess(ui) {
  const { page } = ui;
  await ui.visit("access", "alice");
  await ui.press("Create user");
  await ui.submit({ Name: "carol", Password: "secret-of-carol" }, "Save");
  await ui.row("Users", "carol");

  const ask = async (/** @type {string} */ answer) => {
    await ui.visit("access?tab=check", "May this user do that?");
    await ui.fill({ Principal: "carol", Operation: "Write", Name: "payments" });
    await ui.press("Check");
    await ui.sees(answer);
  };
  await ask("Denied");
  await ui.visit("access?tab=acls", "User:alice");
  await ui.press("Add ACLs");
  await ui.dialog.getByRole("checkbox", { name: "Write" }).check();
  await ui.fill({ Principal: "carol", Name: "pay", Match: "Prefixed" });
  await ui.check("add-acls");
  await ui.submit({}, "Add");
  await ui.row("ACLs", "User:carol", "Write", "prefix");
  await ask("Allowed");
  await ui.row("Deciding rules", "User:carol", "Write", "pay");
  await ui.check("right-allowed");
  await ui.visit("access?tab=acls");
  await ui.press("Delete: Allow User:carol Write on Topic pay…");
  await ui.submit({}, "Delete");
  await page.getByRole("row", { name: /carol.*Write/ }).waitFor({ state: "detached" });

  await ui.visit("access?tab=quotas");
  await ui.press("Set quota");
  await ui.fill({ User: "carol", "Fetch (bytes a second)": "2097152" });
  await ui.check("set-quota");
  await ui.submit({}, "Save");
  await ui.row("Quotas", "User carol", "2 MiB/s");
  await ui.press("Delete the quota of User carol");
  await ui.submit({}, "Delete");
  await page.getByRole("row", { name: "carol" }).waitFor({ state: "detached" });

  await ui.visit("access");
  await ui.press("Delete carol");
  await ui.submit({ "Type the name to confirm": "carol" }, "Delete");
  await page.getByRole("row", { name: "carol" }).waitFor({ state: "detached" });
}

/** @param {Console} ui */
export async function readOnly(ui) {
  await ui.visit("topics/orders", "in 1 partition", "read-only");
  assert.deepEqual(await ui.page.locator(".page-header .button").allInnerTexts(), ["Search records"]);
  await ui.visit("records?topic=orders&record=orders:0:0", "Neighbours");
  assert.deepEqual(await ui.page.locator("button", { hasText: /Export|Send|Produce/ }).allInnerTexts(), ["Export"]);
}
