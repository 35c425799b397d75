// Among many apps, find a failure in the logs, the traces, the dead letters and a fan-out, and change workflows in bulk.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";

import { startFleet } from "../fleet.js";

export default async (tools) => {
  const { page, home, open, follow, done, check, dapr, start, until } = tools;
  const link = (name) => page.getByRole("link", { name, exact: true });
  const fleet = await startFleet(tools, process.env.SHOTS ? 11 : 2); // the pictures have 15 apps
  await fleet.traffic();
  const app = { appID: "batch", appDirPath: ".", appPort: 0, command: ["node", "batch.mjs"] };
  writeFileSync(`${home}/testdata/batch.yaml`, JSON.stringify({ version: 1, apps: [app] }));
  const { stop } = await start(/up and running!/, "run", "-f", `${home}/testdata/batch.yaml`);
  const run = (name, id) => dapr("workflow", "run", name, "--app-id", "batch", "--instance-id", id);

  // The open page gets the new lines of any app.
  await open("logs");
  await page.locator(".log b", { hasText: fleet.ids[1] }).first().waitFor();
  await until("the app has subscribed", async () => (await dapr("topics")).includes("uploads"));
  await fleet.post(0, "publish/pubsub/uploads");
  await page.locator(".log p.warn", { hasText: "dead-letter topic dead-uploads" }).waitFor();
  await page.locator(".log").getByText("INFO rest the upload").waitFor();
  await check("logs");

  await open("logs?id=batch&level=error");
  assert.deepEqual((await page.locator(".log p > span").allInnerTexts()).map((text) => text.trim().slice(0, 14)), ["ERROR the disk", "at store (uplo"]);
  await open("logs?from=app");
  await page.getByLabel("Search the log").fill("DISK is");
  await follow(page.getByRole("button", { name: "Search" }));
  const match = page.locator(".log p:has(mark)");
  await match.waitFor();
  assert.deepEqual((await page.locator(".log .context > span").allInnerTexts()).map((text) => text.match(/\w+ \w+/)[0]), ["INFO decode", "INFO measure", "at store", "INFO close"]);
  await check("logs-search");
  const trace = await match.getByRole("link", { name: "Trace", exact: true }).getAttribute("href");
  await follow(match.locator(".when"));
  await page.locator(".log .moment ~ p", { hasText: "ERROR the disk is full" }).waitFor();
  if (process.env.SHOTS) await check("logs-moment");
  await open(trace);
  await page.locator(".lane.failed", { hasText: "Receive from uploads" }).waitFor();

  await open("traces?q=responded+with+507");
  await page.locator("tbody tr", { hasText: "Publish to uploads" }).waitFor();
  assert.equal(await page.locator("tbody tr").count(), 1);
  await check("traces-search");
  await follow(link("Publish to uploads"));
  await page.locator(".lane[open]", { hasText: "Receive from uploads" }).waitFor();
  await open("traces?q=nowhere");
  await page.getByText(/The search has read \d+ traces/).waitFor();

  await open("events?pubsub=pubsub&topic=uploads&app=batch&of=dead-letters");
  const answer = await page.locator(".event .answer").innerText();
  assert.ok(answer.startsWith("<h1 data-injected>The disk is full</h1>\nand more") && answer.length <= 500, answer);
  await check("dead-letter");
  assert.match(await dapr("topics", "peek", "uploads", "--dead-letters"), /responded with 507: <h1 data-injected>The disk is full<\/h1> and more .*… /);

  await until("the start is stored", () => run("album", "holiday").then(() => true, () => false));
  await open("workflow?app=batch&id=holiday");
  await page.locator(".fanout", { hasText: "199 of 200 completed" }).getByText("1 failed").waitFor();
  await page.locator("details.lane", { hasText: "download" }).getByText("3 attempts").waitFor();
  assert.equal(await page.locator("details.lane").count(), 1, "neither pauses nor the tasks of the fan-out have rows");
  await check("workflow-fan-out");
  await follow(link("Go to the failure"));
  await page.locator("details.lane[open]").getByText("picture 137 is damaged").first().waitFor();
  await check("workflow-fan-out-failure");
  await follow(link("Show all tasks"));
  await page.getByText("1 to 200 of 202").waitFor();

  for (const id of ["a1", "a2", "a3"]) await run("approval", id);
  await open("workflows?app=batch&name=approval");
  await link("Running 3").waitFor();
  await page.getByRole("button", { name: "Terminate 3" }).click();
  await page.getByRole("dialog").getByText("Terminate 3 instances of batch?").waitFor();
  await run("approval", "unseen");
  await check("workflows-confirm");
  const command = await page.getByRole("dialog").locator(".command").innerText();
  assert.match(await dapr(...command.trim().replaceAll("'", "").split(" ").slice(1), "--dry-run"), /a1[^]*a2[^]*a3(?![^]*unseen)/);
  await page.getByRole("dialog").getByRole("button", { name: "Confirm" }).click();
  await done("Terminated 3 of 3 instances");
  await link("Running 1").waitFor();
  await check("workflows-counts");
  await follow(link("Terminated 3"));
  await page.getByRole("button", { name: "Purge 3" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Confirm" }).click();
  await done("Purged 3 of 3 instances");
  await page.getByText("No matching instances").waitFor();
  await link("All 1").waitFor();
  await stop();
  await fleet.stop();
};
