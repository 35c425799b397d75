// An app stops while another calls it. The overview says so, and starts it again.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { startFleet } from "../fleet.js";

export default async (tools) => {
  const { page, home, open, follow, done, check, dapr, until } = tools;
  const fleet = await startFleet(tools, 5);
  const concern = (name) => page.locator(".attention").getByRole("link", { name, includeHidden: true });
  const letters = concern(/catalog-2 has \d+ dead letter/);
  await fleet.call(0, 3);

  // What the dashboard reads is no traffic.
  for (const view of ["state?app=gateway-0", "key?app=gateway-0&store=statestore&id=k", "workflows?app=gateway-0", "workflow?app=gateway-0&id=1", "events", ""]) await open(view);
  await page.getByText("Still checking").waitFor({ state: "detached" });
  const entry = readdirSync(`${home}/.dapr/run`).find((name) => /^gateway-0@.*\.json$/.test(name));
  const { metricsPort } = JSON.parse(readFileSync(`${home}/.dapr/run/${entry}`, "utf8"));
  const counts = async () => (await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text()).match(/^dapr_component_state_count.*/gm);
  assert.equal(await counts(), null);
  await fleet.post(0, "state/statestore", [{ key: "k", value: 1 }]);
  assert.equal((await counts()).length, 1);
  assert.equal(await concern("billing-3").count(), 0);

  await dapr("stop", "billing-3");
  assert.deepEqual(await Promise.all(Array.from({ length: 21 }, () => fleet.call(0, 3))), Array(21).fill(500));
  await fleet.post(1, "publish/pubsub/news-0", "poison");
  await concern("billing-3: stopped").waitFor();
  const failing = page.locator(".attention li", { hasText: "Calls from gateway-0 to billing-3 are failing" });
  await until("all calls are counted", async () => Number((await failing.textContent()).match(/(\d+) of \d+ failed/)[1]) >= 21);
  await letters.waitFor({ state: "attached" });
  await page.locator(".stat", { hasText: "Healthy apps" }).getByText("7 of 8").waitFor();
  await page.locator(".node.bad", { hasText: "billing-3" }).waitFor();
  await check("overview-outage");
  await open(await letters.getAttribute("href"));
  await page.locator(".event", { hasText: "poison" }).first().waitFor();

  await open("");
  await follow(concern("billing-3: stopped"));
  await page.getByText("billing-3 is not running").waitFor();
  if (process.env.SHOTS) await check("app-stopped");
  await page.getByRole("button", { name: "Start" }).click();
  await done("billing-3 started");
  await until("the app answers", async () => (await fleet.call(0, 3)) === 200);

  await dapr("stop", "billing-3");
  await open("");
  await page.locator(".attention").getByRole("button", { name: "Start" }).click();
  await done("billing-3 started");
  await page.locator(".stat", { hasText: "Healthy apps" }).getByText("8 of 8").waitFor();
  await fleet.stop();
};
