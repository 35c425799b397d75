// Publish and approve an order, find its failed receipt on the map, open the trace, fix the state, replay the dead letter.

import assert from "node:assert/strict";

export default async ({ page, open, follow, done, check, dapr, until }) => {
  const dialog = page.getByRole("dialog");
  const menu = (name) => follow(page.getByRole("navigation", { name: "Views" }).getByRole("link", { name }));
  const { httpPort } = JSON.parse(await dapr("list", "-o", "json")).find((app) => app.appId === "payment");
  const setTax = (value) => fetch(`http://127.0.0.1:${httpPort}/v1.0/state/statestore`, { method: "POST", body: JSON.stringify([{ key: "tax-percent", value }]) });

  await setTax("high");
  await open("events?pubsub=pubsub&topic=web-orders");
  await page.getByText("No waiting events").waitFor();
  await page.getByLabel("Data").fill('{"id": "w1", "item": "hat", "count": 50}');
  await page.getByRole("button", { name: "Publish" }).click();
  await done("The event was published");

  await open("workflows?app=shop");
  await page.getByRole("row", { name: /Running w1 order "?needs the event approval"? Waiting for .*event/ }).waitFor();
  await check("workflows");
  await follow(page.getByRole("link", { name: "w1", exact: true }));
  await page.locator(".waits").getByText("event").first().waitFor();
  if (process.env.SHOTS) await check("workflow-waiting");
  await page.getByLabel("Event", { exact: true }).fill("approval");
  await page.getByLabel("Data").fill("true");
  await page.getByRole("button", { name: "Raise" }).click();
  await done("dapr workflow raise-event w1/approval --app-id shop --input true");
  await page.locator(".summary").getByText("Completed").waitFor();
  const charge = page.locator("details.lane", { hasText: "charge" });
  await charge.locator("summary").click();
  await charge.getByText('"total": 750').waitFor();
  await check("workflow");
  const span = await charge.getByRole("link", { name: "Span" }).getAttribute("href");

  await menu("Overview");
  await follow(page.locator(".tag.failed", { hasText: "orders to payment" }));
  const request = page.locator("tr.failed", { hasText: "POST /orders responded with 500" }).getByRole("link");
  await request.waitFor();
  await check("traces");
  await follow(request);
  await page.getByText("The first failure is in payment").waitFor();
  await page.locator(".lane.failed[open]", { hasText: "Receive from orders" }).waitFor();
  const trace = new URL(page.url()).searchParams.get("id");
  const read = page.locator(".lane", { hasText: "Get state tax-percent" });
  await page.locator(".lane", { hasText: "Publish to web-orders" }).waitFor(); // from another sidecar
  await read.locator("summary").press("Enter");
  await check("trace-failed");

  // Somebody else changes the value while it is being edited.
  await follow(read.getByRole("link", { name: "Key" }));
  await page.getByLabel("New value").fill("20");
  await setTax(5);
  await page.getByRole("button", { name: "Save" }).click();
  await dialog.getByText("read it again").waitFor();
  await page.reload();
  await page.locator(".value", { hasText: "5" }).waitFor();
  await page.getByLabel("New value").fill("20");
  await page.getByRole("button", { name: "Save" }).click();
  assert.match(await done("The value was saved"), /^dapr state set tax-percent 20 --app-id payment --store statestore --etag \S/m);
  await page.locator(".value", { hasText: "20" }).waitFor();

  await menu("Events");
  await page.getByRole("link", { name: "1 failed" }).waitFor();
  await check("events");
  await follow(page.getByRole("link", { name: "1 failed" }));
  const letter = page.locator(".event", { hasText: '"w1"' });
  assert.equal(await letter.getByRole("link", { name: "Trace" }).getAttribute("href"), `trace?id=${trace}`);
  await letter.getByRole("button", { name: "Replay" }).click();
  await done("payment processed 1 dead letter");
  await page.getByText("No dead letters").waitFor();

  // An activity leads to its span, and a span to the log.
  await until("the span of the activity has arrived", async () => {
    await open(span);
    await page.reload(); // a link with the same fragment would not load the page again
    await page.waitForFunction(() => !document.querySelector("[aria-busy]"));
    return page.locator(".lane[open]", { hasText: "Activity charge" }).count();
  });
  await page.locator(".lane", { hasText: "Workflow order" }).last().waitFor();
  if (process.env.SHOTS) await check("trace");
  await follow(page.getByRole("link", { name: "Log at this time" }));
  await page.getByRole("heading", { name: "Logs", level: 1 }).waitFor();
  await page.locator(".log .moment").waitFor();

  await open("traces");
  await page.getByRole("link", { name: "Publish to web-orders", exact: true }).first().waitFor();
  assert.doesNotMatch(await page.locator("tbody").innerText(), /\/(explain|history|events)$/m, "what the page reads makes no traces");
  if (process.env.SHOTS) await check("traces-all");

  await open("state?app=payment&prefix=tax");
  await page.getByRole("row", { name: "tax-percent 20" }).getByRole("button", { name: "Delete" }).click();
  await dialog.getByRole("button", { name: "Confirm" }).click();
  await done("The key was deleted");
  await page.getByText("No keys match this prefix").waitFor();
};
