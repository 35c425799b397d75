// Markup and terminal escapes in every name and value, and the actions that the story of the order leaves out.

import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";

export default async ({ page, home, open, follow, close, done, check, dapr, start, until, hostile, hostileShown }) => {
  const dialog = page.getByRole("dialog");
  const query = (view, values) => open(`${view}?${new URLSearchParams(values)}`);
  const act = async (button, message, { asks = false, fails = false } = {}) => {
    await page.getByRole("button", { name: button, exact: true }).first().click();
    if (asks) await dialog.getByRole("button", { name: "Confirm" }).click();
    if (!fails) return done(message);
    await dialog.getByText(message).first().waitFor();
    await close();
  };
  const status = (text) => page.locator(".summary .badge", { hasText: text }).waitFor();
  const value = JSON.stringify({ [hostile]: hostile });
  const topic = `<i/data-injected/"'&\u202e`; // the broker refuses spaces, ">" and the escape character
  const plain = hostile.replace("\x1b", ""); // the names of actors and reminders have no control characters
  const app = {
    appID: "odd", appDirPath: ".", appPort: 0, command: ["node", "odd.mjs", hostile, topic, plain],
    resourcesPaths: [`${home}/.dapr/components`, "routes"], configFilePath: "odd-config.yaml",
  };
  const subscription = (name, ...rules) => JSON.stringify({ apiVersion: "dapr.io/v2alpha1", kind: "Subscription", metadata: { name }, spec: { pubsubname: "pubsub", topic: name, routes: { rules } } });
  mkdirSync(`${home}/testdata/routes`);
  writeFileSync(`${home}/testdata/routes/all.yaml`, [
    subscription("starts", { match: `event.type == "end"`, raiseEvent: { name: plain, id: "event.data" } }, { startWorkflow: { name: plain } }),
    subscription("calls", { invokeActor: { type: plain, method: "count", id: "event.data" } }),
  ].join("\n---\n"));
  const lifecycle = "spec:\n  workflow: {lifecycleEvents: {pubsubname: pubsub, topic: ends}}";
  writeFileSync(`${home}/testdata/odd-config.yaml`, readFileSync(`${home}/.dapr/config.yaml`, "utf8").replace(/^spec:$/m, lifecycle));
  writeFileSync(`${home}/testdata/odd.yaml`, JSON.stringify({ version: 1, apps: [app] }));
  const { stop } = await start(/up and running!/, "run", "-f", `${home}/testdata/odd.yaml`);

  await open("state?app=odd");
  await page.getByLabel("New key").fill(hostile);
  await page.getByLabel("Value (JSON)").fill(value);
  await act("Add", "The value was saved");
  await page.getByRole("heading", { name: hostileShown }).waitFor();
  assert.match(await page.getByLabel("New value").inputValue(), /"<img src=x data-injected>/);
  await check("key");
  await act("Save", "The value was saved");
  const { httpPort } = JSON.parse(await dapr("list", "-o", "json")).find((app) => app.appId === "odd");
  const stored = await fetch(`http://127.0.0.1:${httpPort}/v1.0/state/statestore/${encodeURIComponent(hostile)}`);
  assert.deepEqual(await stored.json(), JSON.parse(value), "the editor changes nothing by itself");
  await open("state?app=odd");
  await page.getByRole("link", { name: hostileShown }).waitFor();
  await check("state");

  const delay = (key) => dapr("publish", "-i", "odd", "-p", "pubsub", "-t", topic, "-d", value, "--deliver-after", "2h", "--deliver-key", key);
  await Promise.all([delay(hostile), delay("second")]);
  await query("events", { pubsub: "pubsub", topic });
  await page.getByText("No waiting events").waitFor();
  await query("events", { pubsub: "pubsub", topic, of: "dead-letters" });
  await page.getByLabel("Data").fill(JSON.stringify({ specversion: "1.0", id: hostile, source: hostile, type: hostile, data: hostile }));
  await act("Publish", "The event was published");
  await page.locator(".event.failed", { hasText: hostileShown }).waitFor();
  await page.locator(".event:not(.failed)", { hasText: hostileShown }).waitFor();
  await check("topic");
  await act("Replay all", "has failed 1 of 1 again", { asks: true, fails: true });
  await act("Discard", "Discarded 1 dead letter", { asks: true });
  await page.getByText("No dead letters").waitFor();

  await open("events");
  if (process.env.SHOTS) await check("events-delayed");
  await follow(page.getByRole("row", { name: /odd pubsub 2 in 2 h/ }).getByRole("link").first());
  await page.getByRole("heading", { name: "2 delayed events from odd" }).waitFor();
  await page.locator(".event", { hasText: "second" }).getByRole("button", { name: "Cancel" }).click();
  await dialog.getByRole("button", { name: "Confirm" }).click();
  await done("Canceled 1 delayed event");
  await page.getByRole("heading", { name: "1 delayed event from odd" }).waitFor();

  await until("the actor type is hosted", () => dapr("actor", "list", plain).then(() => true, () => false));
  await query("actor", { type: plain, id: plain });
  await page.getByLabel("Method").fill("remember");
  await act("Invoke", "The actor responded");
  await page.locator(".label", { hasText: hostileShown }).waitFor();
  await page.getByRole("row", { name: /in 5\d min/ }).waitFor();
  await check("actor");
  await open("actors");
  await page.getByRole("heading", { name: "1 active actor" }).waitFor();
  await check("actors");
  await act("Deactivate", "deactivated the actor", { asks: true });
  await page.getByText("No active actors").waitFor();
  await follow(page.getByRole("link", { name: "Reminders", exact: true }));
  await page.getByRole("link", { name: "data-injected" }).waitFor();
  await check("jobs");
  await act("Delete", "was deleted", { asks: true });
  await page.getByText("No matching jobs or reminders").waitFor();

  await until("the start is stored", () => dapr("workflow", "run", hostile, "--app-id", "odd", "--instance-id", "first", "--input", value).then(() => true, () => false));
  await open("workflow?app=odd&id=first");
  const activity = page.locator("details.lane", { hasText: "2 attempts" }).filter({ hasText: "Completed" });
  await activity.locator("summary").first().click();
  await activity.getByText(/Task \d failed/).waitFor();
  await act("Suspend", "wait until you resume the instance");
  await status("Suspended");
  await act("Resume", "The instance was resumed");
  await status("Running");
  await page.getByLabel("Event", { exact: true }).fill(hostile);
  await act("Raise", "The event was sent to");
  await page.locator(".lane", { hasText: "Received" }).last().waitFor();
  await check("workflow-hostile");
  await act("Terminate", "The instance was terminated", { asks: true });
  await status("Terminated");
  await follow(activity.getByRole("link", { name: "Span" }));
  await page.locator(".lane.failed", { hasText: hostileShown }).waitFor();
  await check("trace-hostile");

  await open("workflow?app=odd&id=first");
  await act("Rerun", "started.", { asks: true });
  await status("Running");
  await open("workflow?app=odd&id=first");
  await act("Purge", "The instance was purged", { asks: true });
  const form = page.locator("summary", { hasText: "Start a workflow" });
  assert.ok((await form.boundingBox()).y < (await page.getByRole("region", { name: "Instances" }).boundingBox()).y, "the form is above the list");
  await form.click();
  await page.getByLabel("Name", { exact: true }).fill(hostile);
  await check("workflows-hostile");
  await act("Start", "started.");
  await page.locator(".summary").getByRole("link", { name: hostileShown }).waitFor();

  const job = { dueTime: "0s", schedule: "@every 1h", data: { "dapr.io/startWorkflow": { name: plain, overlap: "skip" } } };
  assert.ok((await fetch(`http://127.0.0.1:${httpPort}/v1.0/jobs/hourly`, { method: "POST", body: JSON.stringify(job) })).ok);
  await open("?focus=odd");
  for (const hasText of [/starts to .*\(start\)/, "starts to odd: (raise)", /calls to .*\(call\)/, /odd to ends.*\(lifecycle\)/, "(delayed)", /Jobs of odd to .*\(start\)/]) {
    await page.locator(".tag", { hasText }).waitFor();
  }
  await check("map-targets");
  await open("app?id=odd");
  await page.getByRole("row", { name: /^starts pubsub Raise .* Start <img/ }).waitFor();
  if (process.env.SHOTS) await check("app-targets");
  await open("jobs");
  await page.getByRole("row", { name: /^hourly Starts <img.* unless it still runs/ }).waitFor();
  assert.equal(await page.getByText("Delayed event").count(), 0, "only their own filter lists them");
  if (process.env.SHOTS) await check("jobs-targets");
  await open("jobs?filter=event/odd");
  await page.getByRole("row", { name: /Delayed event odd/ }).waitFor();
  await dapr("scheduler", "delete", "app/odd/hourly");
  await query("events", { pubsub: "pubsub", topic, of: "delayed" });
  await act("Cancel all", "Canceled 1 delayed event", { asks: true });
  await stop();
};
