// Lists that are longer than a page, and the purge of waiting events.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";

export default async ({ page, home, open, done, check, dapr, start, until }) => {
  const app = { appID: "many", appDirPath: ".", appPort: 0, command: ["node", "odd.mjs", "step", "news", "cart"] };
  writeFileSync(`${home}/testdata/many.yaml`, JSON.stringify({ version: 1, apps: [app] }));
  const { stop } = await start(/up and running!/, "run", "-f", `${home}/testdata/many.yaml`);
  const { httpPort } = JSON.parse(await dapr("list", "-o", "json")).find((app) => app.appId === "many");
  const post = async (path, body) => {
    const answer = await fetch(new URL(path, `http://127.0.0.1:${httpPort}/v1.0/`), { method: "POST", body: JSON.stringify(body), headers: { "Content-Type": "application/json" } });
    const text = await answer.text();
    assert.ok(answer.ok, `${path}: ${text}`);
  };
  const names = (count) => Array.from({ length: count }, (_, i) => `n${100 + i}`);

  /** Follows the links to the last page. Each name must be on exactly one page. */
  async function walk(link, selector, expected) {
    await open(link);
    const next = page.getByRole("link", { name: "Next page" });
    await next.waitFor();
    const seen = await page.locator(selector).allInnerTexts();
    while (await next.count()) {
      await open(await next.getAttribute("href"));
      seen.push(...(await page.locator(selector).allInnerTexts()));
      assert.ok(seen.length <= expected.length, `${link} repeats rows: ${seen}`);
    }
    assert.deepEqual(seen.map((text) => text.match(/n\d+/)?.[0]).sort(), expected, link);
    await page.getByRole("link", { name: "First page" }).waitFor();
    if (process.env.SHOTS) await check(`${link.split("?")[0]}-last-page`);
  }
  const rows = "section:has(.pager) tbody th";

  // Zipkin's API counts in milliseconds, and more than a page of these begin within one.
  const [zipkin] = readFileSync(`${home}/.dapr/config.yaml`, "utf8").match(/http:\S+\/spans/);
  const began = (Date.now() - 60_000) * 1000;
  const span = (name, i) => ({ traceId: `${100 + i}`.padEnd(32, "a"), id: "1".repeat(16), name, timestamp: began + 10 * i, duration: 900, localEndpoint: { serviceName: "burst" } });
  await post(zipkin, names(110).map(span));
  await walk("traces?app=burst", `${rows} a`, names(110));

  // A span that arrives late leaves open what the user has opened below it.
  await open(`trace?id=${span("", 0).traceId}`);
  await page.locator(".lane summary").click();
  await post(zipkin, [{ ...span("late", 0), id: "2".repeat(16), timestamp: began - 100 }]);
  await page.locator(".lane summary", { hasText: "late" }).waitFor();
  assert.deepEqual(await page.locator(".lane").evaluateAll((all) => all.map((lane) => lane.open)), [false, true]);

  await post("state/statestore", names(52).map((key) => ({ key, value: 1 })));
  await walk("state?app=many", rows, names(52));
  await open("state?app=many&store=other");
  await page.getByText("many has not loaded a store named other").waitFor();

  await until("the actor type is hosted", () => dapr("actor", "list", "cart").then(() => true, () => false));
  for (const id of names(52)) await post(`actors/cart/${id}/method/wake`, 1);
  await walk("actors?type=cart", rows, names(52));

  for (const name of names(52)) await post(`../v1.0-alpha1/jobs/${name}`, { dueTime: "1h" });
  await walk("jobs?filter=app/many", rows, names(52));

  await until("the start is stored", () => dapr("workflow", "run", "unknown", "--app-id", "many", "--instance-id", "n100").then(() => true, () => false));
  for (const id of names(52).slice(1)) await post(`workflows/dapr/unknown/start?instanceID=${id}`, 1);
  await walk("workflows?app=many", rows, names(52));
  await dapr("workflow", "terminate", "--all", "--app-id", "many"); // later stories list all jobs

  const waiting = "events?pubsub=pubsub&topic=unanswered&app=many&of=waiting";
  await until("the app has subscribed", async () => (await dapr("topics")).includes("unanswered"));
  for (const name of names(22)) await post("publish/pubsub/unanswered", `<${name}>`);
  await walk(waiting, ".event .value", names(22));
  assert.match(await page.locator(".event .value").first().innerText(), /^"<n\d+>"$/);
  await page.getByRole("button", { name: "Purge" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Confirm" }).click();
  await done("Removed 22 waiting events");
  await page.getByText("No more results").waitFor();
  await page.getByRole("link", { name: "First page" }).click();
  await page.getByText("No waiting events").waitFor();
  await stop();
};
