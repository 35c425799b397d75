// Starts samples/checkout, the dashboard and Chromium once, and runs the files in stories/ in the order of their names.
// dashboard_test.go prepares the folder and the environment.
//
//   STORIES=REGEXP   runs only some of them
//   SHOTS=FOLDER     saves a picture of each checked view, in both themes and at 800 and 390 pixels

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import axe from "axe-core";
import { chromium } from "playwright-core";

import { phoneFaults } from "./phone.js";

const home = process.env.DAPR_RUNTIME_PATH;
const patience = 180_000;

/** A name or value that would be markup in a page, and would control a terminal. */
const hostile = `<img src=x data-injected>"'&\x1b[31m\u202e`;
/** How the page must show it. */
const hostileShown = String.raw`<img src=x data-injected>"'&\x1b[31m\u202e`;

/** Runs the command line in the folder of the sample, and returns its output. */
async function dapr(...args) {
  return (await promisify(execFile)("dapr", args, { cwd: `${home}/checkout` })).stdout;
}

/** Publishes an order for the shop. */
const order = (fields) => dapr("publish", "-i", "shop", "-p", "pubsub", "-t", "web-orders", "-d", JSON.stringify(fields));

/** Returns the first result of the function that is true. */
async function until(what, condition) {
  for (const end = Date.now() + patience; Date.now() < end; await sleep(100)) {
    const result = await condition();
    if (result) return result;
  }
  throw new Error(`still not true: ${what}`);
}

const started = [];

/** Starts a command that runs until the end of the tests, and returns the first match in its output. */
async function start(pattern, ...args) {
  const child = spawn("dapr", args, { cwd: `${home}/checkout`, stdio: ["ignore", "pipe", "pipe"] });
  const ended = once(child, "exit");
  const stop = () => (child.kill("SIGINT"), ended);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (output = (output + data).slice(-20_000)));
  started.unshift({ stop, output: () => output });
  const match = await until(`dapr ${args[0]} prints ${pattern}`, () => {
    assert.equal(child.exitCode, null, output);
    return output.match(pattern);
  });
  return { match: match[0], stop };
}

/** Other tests use the default port of the traces. */
function moveTraces() {
  for (const file of [`${home}/.dapr/config.yaml`, `${home}/checkout/shop/config.yaml`]) {
    writeFileSync(file, readFileSync(file, "utf8").replaceAll("9411", process.env.TRACES_PORT));
  }
}

async function run(browser) {
  await dapr("init");
  moveTraces();
  const { match: url } = await start(/http:\S+(?=\n)/, "dashboard", "--port", "0");
  const context = await browser.newContext({ viewport: { width: 1440, height: 900 }, reducedMotion: "reduce" });
  context.setDefaultTimeout(patience);
  const page = await context.newPage();
  const complaints = [];
  page.on("pageerror", (error) => complaints.push(error.message));
  page.on("console", (message) => {
    // A refused action has a status of 400 or more, which Chromium logs.
    if (message.type() === "error" && !message.text().includes("Failed to load resource")) complaints.push(message.text());
  });
  page.on("request", (request) => {
    if (new URL(request.url()).hostname !== "127.0.0.1") complaints.push(`loads ${request.url()}`);
  });
  await page.goto(url);
  const overview = page.url(); // the token leads there, below a random path

  /** Opens a view, such as "app?id=shop", and waits for its parts. */
  async function open(link) {
    await page.goto(new URL(link || "./", overview).href);
    await page.waitForFunction(() => !document.querySelector("[aria-busy]"));
  }

  /** Clicks what leads to another page, and waits for that page's scripts. Without them, a form would not open a dialog. */
  async function follow(link) {
    await Promise.all([page.waitForEvent("load"), link.click()]);
  }

  /** Closes the dialog of an action that has failed. */
  async function close() {
    await page.getByRole("dialog").getByRole("link", { name: "Close" }).click();
  }

  /** Waits for the success of an action, which may lead to another page, and dismisses it. Returns its text. */
  async function done(message) {
    const toast = page.locator("#toast .outcome", { hasText: message });
    const text = await toast.innerText();
    assert.ok(!(await page.getByRole("dialog").isVisible()), "a success needs no dialog");
    await page.keyboard.press("Escape");
    await toast.waitFor({ state: "detached" });
    return text;
  }

  /** Checks what must be true of every view. */
  async function check(name) {
    if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source); // most pages are never checked
    const fullPage = !(await page.getByRole("dialog").isVisible());
    if (process.env.SHOTS) await page.evaluate(() => window.scrollTo(0, 0)); // else what is sticky is in the middle of the picture
    const shoot = (suffix) => process.env.SHOTS && page.screenshot({ path: `${process.env.SHOTS}/${name}-${suffix}.png`, fullPage });
    for (const colorScheme of ["dark", "light"]) {
      await page.emulateMedia({ colorScheme });
      await shoot(colorScheme);
      const options = colorScheme === "dark" ? { runOnly: ["color-contrast"] } : {};
      const { violations } = await page.evaluate((o) => window.axe.run({ exclude: [".log p:nth-child(n+20)"] }, { ...o, resultTypes: ["violations"], preload: false }), options);
      assert.deepEqual(violations.map((v) => `${v.id}: ${v.nodes[0].html} ${v.nodes[0].failureSummary}`), [], `axe, in ${name}, ${colorScheme}`);
    }
    for (const width of [800, 390]) {
      await page.setViewportSize({ width, height: 900 });
      await shoot(width);
      assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= width, `${name} is wider than ${width} pixels`);
    }
    assert.deepEqual(await page.evaluate(phoneFaults), [], `${name} at 390 pixels`);
    await page.setViewportSize({ width: 1440, height: 900 });
    assert.deepEqual(await page.locator("[data-injected], [data-bug]").evaluateAll((all) => all.map((e) => e.outerHTML)), [], name);
    const html = await page.content();
    assert.ok(!html.includes("\x1b") && !html.includes("\u202e"), `${name} has control characters`);
    assert.deepEqual(complaints, [], name);
  }

  const tools = { page, url, home, open, follow, close, done, check, dapr, order, start, until, hostile, hostileShown };
  let running = false;
  for (const file of readdirSync("stories").sort()) {
    if (!new RegExp(process.env.STORIES ?? "").test(file)) continue;
    if (!running && !file.startsWith("0")) { // the stories up to 09 see an empty machine
      await start(/up and running!/, "run", "-f", ".");
      running = true;
    }
    console.log(file);
    try {
      await (await import(`./stories/${file}`)).default(tools);
    } catch (error) {
      console.error(`The page at ${page.url()}:\n${(await page.locator("body").innerText()).slice(0, 4000)}`);
      throw error;
    }
  }
}

const stopAll = async () => {
  for (const { stop } of started) await stop();
};
process.on("SIGTERM", () => stopAll().then(() => process.exit(1)));
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--disable-gpu"], timeout: patience });
try {
  await run(browser);
} catch (error) {
  console.error(error, ...started.map(({ output }) => "\n" + output().slice(-2000)));
  process.exitCode = 1;
} finally {
  await browser.close();
  await stopAll();
  await dapr("uninstall", "--all"); // ends the local service
}
