// Logins, their end, and pages of other sites.

import assert from "node:assert/strict";
import { FOREIGN_HOST, HOST } from "./browser.js";

/** @import { Console } from "./browser.js" */

/**
 * @param {Console} ui
 * @param {string} user
 */
async function logIn(ui, user) {
  await ui.sees("Log in to Chronik");
  await ui.fill({ User: user, Password: `secret-of-${user}` });
  await ui.press("Log in");
}

/**
 * A link opens after the login.
 * @param {Console} ui
 */
export async function asAdmin(ui) {
  await ui.visit("topics/orders", "Log in to Chronik");
  await ui.check("login");
  await logIn(ui, "admin");
  await ui.sees("in 6 partitions");
}

/**
 * Alice may read the topic `orders` and the group `billing`.
 * @param {Console} ui
 */
export async function asAlice(ui) {
  const { page } = ui;
  await ui.press("Log out");
  await ui.sees("Log in to Chronik");
  await page.reload();
  ui.refusals.add("401");
  await ui.fill({ User: "alice", Password: "wrong" });
  await ui.press("Log in");
  await ui.sees("The user or the password is wrong");
  await ui.check("wrong-password");
  await ui.visit("records?q=order_id:4711");
  await logIn(ui, "alice");
  await ui.sees(/^1 record$/, "6 partitions");
  await ui.visit("topics", "Worst lag");
  assert.deepEqual(await page.locator("td.is-name a").allInnerTexts(), ["orders"]);
  await ui.visit("topics/orders", "in 6 partitions");
  assert.deepEqual(await page.locator(".page-header .button").allInnerTexts(), ["Search records"]);
  ui.refusals.add("403");
  await ui.visit("cluster", "Retry");
  await ui.check("denied");
}

/**
 * A link opens after the login at the identity provider, which is another site.
 * @param {Console} ui
 */
export async function singleSignOn(ui) {
  await ui.visit("groups?type=share", "Log in to Chronik");
  await ui.check("single-sign-on");
  await ui.page.getByRole("link", { name: "Log in with single sign-on" }).click();
  await ui.sees("alice");
  assert.equal(ui.page.url(), `${ui.origin}/console/#/groups?type=share`);
  assert.match(ui.faults.shift() ?? "", /^request to http:\/\/127\.0\.0\.1:\d+\/authorize/);
}

/**
 * The next user of a tab is not offered the undo of a reset.
 * @param {Console} ui
 */
export async function resetStaysWithItsUser(ui) {
  await ui.visit("groups/analytics", "Committed");
  await ui.press("Reset offsets");
  await ui.sees("600 records read again");
  await ui.submit({}, "Reset");
  await ui.sees("Undo");
  await ui.press("Log out");
  ui.refusals.add("403");
  await logIn(ui, "alice");
  await ui.sees("Retry");
  assert.equal(await ui.page.getByRole("button", { name: "Undo" }).count(), 0);
}

/**
 * The session lasts a few seconds. The page asks the node again by itself.
 * @param {Console} ui
 */
export async function expiry(ui) {
  ui.refusals.add("401");
  await ui.visit("groups?type=share");
  await logIn(ui, "admin");
  await ui.sees("Your session has ended");
  await ui.check("session-ended");
  await Promise.all([ui.page.waitForRequest(/groups\?type=share/), logIn(ui, "admin")]);
}

/**
 * A page of another site can neither use the node under its own name, nor change anything from its own origin.
 * @param {Console} ui
 */
export async function foreignPage(ui) {
  const page = await ui.page.context().newPage();
  const foreign = ui.origin.replace(HOST, FOREIGN_HOST);
  // After DNS rebinding, the page and the node have one origin, which `Referer` names.
  assert.equal((await page.goto(`${foreign}/api/v1/topics`, { referer: `${foreign}/` }))?.status(), 421);

  // The probes answer under any name, which gives the browser a document with the foreign origin.
  await page.goto(`${foreign}/livez`);
  const target = `${ui.origin}/api/v1/topics`;
  const [response] = await Promise.all([
    page.waitForResponse(target),
    page.evaluate((action) => {
      const form = Object.assign(document.createElement("form"), { method: "POST", enctype: "text/plain", action });
      form.append(Object.assign(document.createElement("input"), { name: '{"name":"planted","configs":{},"x":"', value: '"}' }));
      document.body.append(form);
      form.submit();
    }, target),
  ]);
  assert.equal(response.status(), 403);
  await page.close();

  // A page that opens the console loses its hold on that window.
  const opener = await ui.page.context().newPage();
  await opener.goto(`${foreign}/livez`);
  const [opened] = await Promise.all([
    opener.waitForEvent("popup"),
    opener.evaluate((address) => Reflect.set(window, "opened", open(address)), `${ui.origin}/console/#/topics`),
  ]);
  await opened.getByText("payments").waitFor();
  await assert.rejects(
    opener.evaluate((address) => Reflect.get(window, "opened").location.replace(address), `${ui.origin}/console/#/records`),
  );
  await opened.close();
  await opener.close();

  await ui.visit(`records?topic=zz*&topic=${encodeURIComponent("-x;echo injected")}`, "chronik-server produce greetings");
}
