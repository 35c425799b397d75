// What the dashboard cannot find out does not read as "none", and an open list follows its data.

import assert from "node:assert/strict";
import { startProject } from "../project.js";

export default async (tools) => {
  const { page, open, follow, close, check, until } = tools;
  const { dapr, view, stop } = await startProject(tools, "kiosk");
  const publish = (topic, text) => dapr("publish", "-i", "orders", "-p", "pubsub", "-t", topic, "-d", JSON.stringify(text));

  await open(view("state?app=orders"));
  await page.getByLabel("New key").fill("half typed");
  await dapr("state", "set", "stock", "7", "-a", "orders");
  await page.getByRole("row", { name: "stock 7" }).waitFor();
  assert.equal(await page.getByLabel("New key").inputValue(), "half typed");
  await check("state-refreshed");

  await open(view("workflows?app=orders"));
  await page.getByText("Start a workflow").click();
  await page.getByLabel("Name", { exact: true }).fill("order");
  await page.getByLabel("Input (JSON)").fill("{item: hat}");
  await page.getByRole("button", { name: "Start", exact: true }).click();
  assert.doesNotMatch(await page.getByRole("dialog").getByText("begins like JSON").innerText(), /shell/);
  await close();

  await publish("sales", "refused sale");
  await publish("news", "welcome news");
  await publish("news", "refused news");
  await open(view("events"));
  await page.getByRole("link", { name: "1 failed" }).waitFor();
  await page.getByRole("link", { name: "1 dropped" }).waitFor();
  await check("events-dropped");
  await follow(page.getByRole("link", { name: "1 dropped" }));
  await page.locator(".event.failed", { hasText: "refused news" }).getByText("Dropped by billing").waitFor();
  await page.locator(".event:not(.failed)", { hasText: "welcome news" }).waitFor();
  await check("events-stored");
  assert.match(await dapr("topics", "peek", "news", "--all"), /dropped by billing.*refused news/);

  await open(view("app?id=billing"));
  await page.getByRole("row", { name: /^sales pubsub/ }).waitFor();
  await check("app-subscriber");

  await dapr("stop", "billing");
  await open(view(""));
  await page.getByText("billing had 1 dead letter when it was last subscribed").waitFor();
  await page.locator(".node.workflow", { hasText: "Worker connected" }).waitFor();
  assert.equal(await page.getByRole("row", { name: /^billing/ }).getByRole("cell", { name: "0", exact: true }).count(), 0, "a stopped app has no totals");
  await check("overview-stopped-subscriber");
  await open(view("events"));
  await page.getByRole("row", { name: /^news billing .* Unknown while it is not subscribed/ }).waitFor();
  await check("events-stopped");
  await follow(page.getByRole("link", { name: "1 failed" }));
  await page.getByText("The dead letters are unknown while billing is not subscribed").waitFor();
  await check("events-unknown");
  await follow(page.getByRole("link", { name: "Show all events of the dead-letter topic" }));
  await page.locator(".event", { hasText: "refused sale" }).waitFor();
  await until("the command agrees", async () => /sales +billing +0 +0 +\?$/m.test(await dapr("topics")));
  await stop();
};
