// Finds, reads, writes, follows and exports records.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

/** @import { Console } from "./browser.js" */

const MARKUP = '<img src="x" onerror="alert(1)"><b id="injected">bold</b>';

/**
 * Markup in a key, a header, a field's name and a value stays text, and a 64-bit number keeps its digits.
 * @param {Console} ui
 */
export async function oddRecords(ui) {
  await ui.visit("records?topic=odd&q=injected&record=odd:0:0", "Neighbours");
  const shown = await ui.dialog.getByRole("group", { name: "Value" }).innerText();
  const [markup, escaped] = [JSON.stringify(MARKUP), '"é\n    😀 injected"'];
  assert.equal(shown, `{\n  "id": 9223372036854775807,\n  "price": 1.10,\n  ${markup}: ${markup},\n  "note": ${escaped},\n  "tags": []\n}`);
  assert.deepEqual(await ui.dialog.getByRole("group", { name: "Value" }).locator("mark").allInnerTexts(), ["injected", "injected"]);
  assert.equal(
    (await ui.dialog.locator(".facts").innerText()).split(MARKUP).length - 1,
    3,
    "the key, and the name and value of the header",
  );
  await ui.press("Fields");
  await ui.row("Fields", "id", "9223372036854775807");
  assert.equal(await ui.page.locator("#injected, main img").count(), 0);
  await ui.check("record-with-markup");
  await ui.press("Find this id");
  await ui.sees(/^1 record$/);
}

/**
 * Goes from the first page to a record and back, with the keyboard only.
 * @param {Console} ui
 */
export async function keyboard(ui) {
  const { page } = ui;
  await ui.visit("records", "An open transaction withholds");
  await page.keyboard.press("/");
  await page.keyboard.type("order_id:4711\n");
  await ui.sees(/^At least 2 records$/);
  await ui.settle();
  const isOnHit = () => page.evaluate(() => Boolean(document.activeElement?.closest(".hits")));
  for (let presses = 0; !(await isOnHit()); presses++) {
    assert.ok(presses < 20, "Tab reaches the first hit");
    await page.keyboard.press("Tab");
  }
  await page.keyboard.press("Enter");
  await ui.sees("Neighbours");
  await page.keyboard.press("Escape");
  await ui.dialog.waitFor({ state: "detached" });
  assert.ok(await isOnHit(), "the focus returns to the hit");
}

/** @param {Console} ui */
export async function narrowing(ui) {
  const { page } = ui;
  await ui.visit("records", "An open transaction withholds");
  await ui.press("All topics");
  await page.getByRole("checkbox", { name: "orders" }).check();
  await ui.sees(/^3,000 records$/);
  await ui.check("topic-picker");
  await page.keyboard.press("Escape");

  await ui.press("Show more");
  await ui.sees("100 shown");
  const times = await page.locator(".hits .hit-time a").allInnerTexts();
  assert.equal(new Set(times).size, 100);
  const places = await page.locator(".hits .hit-time small").allInnerTexts();
  assert.equal(new Set(places.map((place) => place.split(" ")[0])).size, 6, "the partitions are merged");

  const facet = page.locator(".facet-value", { hasText: "declined" }).first();
  const declined = (await facet.getAttribute("title"))?.split(": ")[1];
  await facet.click();
  await ui.sees(new RegExp(`^${declined} records$`));
  await ui.settle();
  await page.locator(".u-over").click();
  await page.waitForURL(/from=.*to=/);
  await ui.fill({ "Range of time": "Custom range…" });
  await ui.submit({ From: "2001-01-01T00:00", To: "2001-01-02T00:00" }, "Apply");
  await ui.sees("No record matches");
  await ui.press("Search all time");
  await ui.sees(new RegExp(`^${declined} records$`));

  await ui.press("Query syntax");
  await ui.check("syntax");
  await ui.press("Close");
  ui.refusals.add("400");
  await ui.fill({ Query: "region:[eu us]" });
  await page.keyboard.press("Enter");
  await ui.sees("is missing");
  assert.equal(await page.locator(".wrong-query").innerText(), "region:[eu us] ");
  assert.match(await page.locator(".wrong-query mark").innerText(), /^u/);
  await ui.check("wrong-query");
}

/**
 * A query in another notation leads to its records, and a piece of JSON that is no query finds them.
 * @param {Console} ui
 */
export async function pastedText(ui) {
  await ui.visit("records?topic=payments&q=order_id%3D4711", "1 record matches a similar query", "as written");
  await ui.check("suggestion");
  await ui.press("Show them");
  await ui.sees(/^1 record$/);
  await ui.fill({ Query: '"order_id": 4711,' });
  await ui.page.keyboard.press("Enter");
  await ui.sees("The text was searched as it is");
  await ui.sees(/^1 record$/);
}

/**
 * A copied link shows the same records after a further one has arrived. The page has no `navigator.clipboard`.
 * @param {Console} ui
 */
export async function linkAndExport(ui) {
  const { page } = ui;
  await ui.visit("records?topic=payments&q=order_id:4711&from=-7d", /^1 record$/);
  assert.equal(await page.evaluate(() => "clipboard" in navigator), false);
  await ui.press("Copy a link to this search");
  await ui.press("Produce");
  await ui.dialog.getByLabel("Value", { exact: true }).press("Control+V");
  const address = await ui.dialog.getByLabel("Value", { exact: true }).inputValue();
  await ui.fill({ Key: "=1+1", Value: '{"order_id":4711,"refund":true}', Headers: "source=console" });
  await ui.check("produce");
  await ui.submit({}, "Produce");
  await ui.sees(/^2 records$/);

  await ui.press("Export");
  const [download] = await Promise.all([page.waitForEvent("download"), ui.submit({ Format: "csv" }, "Download")]);
  const lines = readFileSync(await download.path(), "utf8")
    .trim()
    .split("\n");
  assert.equal(lines.length, 3);
  assert.match(lines[1], /"'=1\+1".*console/);

  await page.goto(address);
  await ui.sees(/^1 record$/);
}

/** @param {Console} ui */
export async function liveTail(ui) {
  await ui.visit("records?topic=odd&live=true&q=fresh", "Following 1 partition");
  const produce = (/** @type {string[]} */ values) =>
    ui.page.evaluate(
      async (body) => {
        await fetch("/api/v1/topics/odd/records", { method: "POST", headers: { "Content-Type": "application/json" }, body });
      },
      JSON.stringify({ records: values.map((value) => ({ value })) }),
    );
  await produce(["stale", "fresh one"]);
  await ui.row("Records", "fresh one");
  await produce(Array.from({ length: 1000 }, (_, index) => `fresh number ${index}`));
  await ui.page.waitForFunction(() => {
    const numbers = document.querySelector('[aria-label="Live records"] .card-header')?.textContent?.match(/\d+(?= received| skipped)/g);
    return numbers?.length === 2 && Number(numbers[0]) + Number(numbers[1]) === 1001;
  });
  await ui.press("Pause");
  await produce(["fresh again"]);
  await ui.sees("1 record arrived since");
  await ui.check("live-paused");
  await ui.press("Resume");
  await ui.row("Records", "fresh again");
}
