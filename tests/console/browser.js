// Chromium with the console of one node. It collects every console error, policy violation and request to another address.

import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { delimiter, join } from "node:path";

/** @import { Browser, Locator, Page } from "playwright-core" */

const require = createRequire(join(process.env.E2E_CONSOLE_TOOLS ?? "", "package.json"));
/** @type {typeof import("playwright-core")} */
const { chromium } = require("playwright-core");
const AXE = readFileSync(require.resolve("axe-core/axe.min.js"), "utf8");

/** Under a name other than localhost, a page has no `navigator.clipboard` and its requests have no `Sec-Fetch-Site`. */
export const HOST = "chronik";
export const FOREIGN_HOST = "foreign.test";
export const WIDE = { width: 1360, height: 860 };
export const NARROW = { width: 390, height: 800 };
const PATIENCE_MS = 90_000;

export function launch() {
  const folders = (process.env.PATH ?? "").split(delimiter);
  const executablePath = folders.map((folder) => join(folder, "chromium")).find((file) => existsSync(file));
  assert.ok(executablePath, "chromium is not on the PATH; as root: apt-get install chromium");
  const names = `--host-resolver-rules=MAP ${HOST} 127.0.0.1, MAP ${FOREIGN_HOST} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1`;
  return chromium.launch({ executablePath, args: [names, "--no-proxy-server", "--disable-gpu", "--disable-quic"] });
}

/**
 * Playwright ignores the white space around a text for a string, but not for a pattern.
 * @param {string | RegExp} text
 */
function trimming(text) {
  return typeof text === "string" ? text : new RegExp(text.source.replace(/^\^/, "^\\s*").replace(/\$$/, "\\s*$&"));
}

export class Console {
  /** @type {string[]} */
  faults = [];
  /**
   * The statuses that the test has provoked. Chromium logs each as an error.
   * @type {Set<string>}
   */
  refusals = new Set();

  /**
   * @param {Browser} browser
   * @param {string} origin
   */
  static async open(browser, origin) {
    const context = await browser.newContext({ viewport: WIDE, timezoneId: "Europe/Berlin", locale: "en-GB" });
    context.setDefaultTimeout(PATIENCE_MS);
    return new Console(await context.newPage(), origin);
  }

  /**
   * @param {Page} page
   * @param {string} origin
   */
  constructor(page, origin) {
    this.page = page;
    this.origin = origin;
    this.dialog = page.getByRole("dialog");
    page.on("pageerror", (error) => this.faults.push(`exception: ${error.stack}`));
    page.on("dialog", (dialog) => {
      this.faults.push(`a dialog of the browser: ${dialog.message()}`);
      dialog.dismiss();
    });
    page.on("request", (request) => request.url().startsWith(`${this.origin}/`) || this.faults.push(`request to ${request.url()}`));
    // Chromium reports a violation of the content policy as a console error.
    page.on("console", (message) => {
      const [, status = ""] = /^Failed to load resource: .* status of (\d+)/.exec(message.text()) ?? [];
      if (message.type() === "error" && !this.refusals.has(status)) this.faults.push(`${message.text()} (${message.location().url})`);
    });
  }

  /**
   * Opens a page of the console, and waits for texts on it.
   * @param {string} route
   * @param {...(string | RegExp)} texts
   */
  async visit(route, ...texts) {
    await this.page.goto(`${this.origin}/console/#/${route}`);
    await this.sees(...texts);
  }

  /** @param {...(string | RegExp)} texts */
  async sees(...texts) {
    for (const text of texts) await this.page.getByText(trimming(text)).filter({ visible: true }).first().waitFor();
  }

  /**
   * Waits for a row of a table that has all these texts.
   * @param {string} table
   * @param {...(string | RegExp)} texts
   */
  async row(table, ...texts) {
    const all = this.page.getByRole("table", { name: table, exact: true }).locator("tbody tr");
    const row = texts.reduce((rows, text) => rows.filter({ hasText: trimming(text) }), all).first();
    await row.waitFor();
    return row;
  }

  /**
   * Clicks a button, in the open dialog if there is one.
   * @param {string} name
   */
  async press(name) {
    await (await this.front()).getByRole("button", { name, exact: true }).click();
  }

  /**
   * Fills the fields with these labels.
   * @param {Record<string, string>} values
   */
  async fill(values) {
    for (const [label, value] of Object.entries(values)) {
      const field = (await this.front()).getByLabel(label, { exact: true });
      if (await field.evaluate((element) => element.tagName === "SELECT")) await field.selectOption(value);
      else await field.fill(value);
    }
  }

  /**
   * Fills the open dialog, submits it, and waits until it has closed.
   * @param {Record<string, string>} values
   * @param {string} button
   */
  async submit(values, button) {
    await this.dialog.waitFor();
    await this.fill(values);
    await this.press(button);
    await this.dialog.waitFor({ state: "detached" });
  }

  /** @returns {Promise<Page | Locator>} */
  async front() {
    return (await this.dialog.count()) ? this.dialog : this.page;
  }

  /** Waits until nothing on the page is loading. */
  async settle() {
    await this.page.evaluate(async () => {
      for (let calm = 0; calm < 3; calm = document.querySelector('[aria-busy="true"]') ? 0 : calm + 1)
        await new Promise(requestAnimationFrame);
    });
  }

  /**
   * Fails on a serious accessibility finding, on a page that is wider than its window, and on any fault so far.
   * With `E2E_SCREENSHOTS`, it leaves a picture in that directory.
   * @param {string} name
   */
  async check(name) {
    await this.settle();
    const pictures = process.env.E2E_SCREENSHOTS;
    if (pictures) {
      mkdirSync(pictures, { recursive: true });
      await this.page.screenshot({ path: join(pictures, `${name}.png`) });
    }
    if (!(await this.page.evaluate(() => "axe" in window))) await this.page.evaluate(AXE);
    const findings = await this.page.evaluate(async () => {
      /** @type {typeof import("axe-core")} */
      const axe = Reflect.get(window, "axe");
      // Further rows look like the first ones, and would take most of the time.
      const exclude = ["tbody tr:nth-child(n+9)", ".replica"];
      const { violations } = await axe.run({ exclude }, { resultTypes: ["violations"], preload: false });
      const serious = violations.filter(({ impact }) => impact === "serious" || impact === "critical");
      const { scrollWidth, clientWidth } = document.documentElement;
      return [
        ...serious.map(({ id, nodes: [node] }) => `${id}: ${node.html}\n${node.failureSummary}`),
        ...(scrollWidth > clientWidth ? [`the page is ${scrollWidth} pixels wide in a window of ${clientWidth}`] : []),
      ];
    });
    assert.deepEqual([...this.faults, ...findings], [], name);
  }
}
