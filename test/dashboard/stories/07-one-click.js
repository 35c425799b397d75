// One app crashes at its start, and later fails the calls of another. Its exception is never more than a click away.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";

export default async ({ page, home, open, follow, check, dapr, start, until, hostile }) => {
  const write = (name, value) => writeFileSync(`${home}/testdata/${name}`, JSON.stringify(value));
  const tracing = { samplingRate: "1", zipkin: { endpointAddress: `http://localhost:${process.env.TRACES_PORT}/api/v2/spans` } };
  const workflow = { activityRetries: [{ maxAttempts: 2, interval: "10ms" }] };
  write("kiosk-config.yaml", { apiVersion: "dapr.io/v1alpha1", kind: "Configuration", metadata: { name: "kiosk" }, spec: { tracing, workflow } });
  const till = { appID: "till", appDirPath: ".", appPort: 0, restart: "on-failure", command: ["node", "till.mjs", hostile] };
  const kiosk = { appID: "kiosk", appDirPath: ".", command: [process.env.PYTHON_WITH_SDK, "kiosk.py"] };
  write("kiosk.yaml", { version: 1, dashboard: true, common: { configFilePath: "kiosk-config.yaml" }, apps: [till, kiosk] });
  const run = (pattern) => start(pattern, "run", "-f", `${home}/testdata/kiosk.yaml`);

  // The run prints its dashboard although the till never starts.
  const crashing = await run(/The dashboard is at http/);
  await open("");
  const crash = page.locator(".attention li", { hasText: "till: crash loop" });
  await crash.locator("pre", { hasText: "RangeError: the till is locked <img" }).waitFor();
  await check("overview-crash");
  assert.match(await dapr("doctor").catch((failed) => failed.stdout), /\| RangeError: the till is locked/);
  await crashing.stop();

  write("opened", true);
  const failing = await run(/up and running!/);
  await until("the start is stored", () => dapr("workflow", "run", "sale", "-a", "kiosk", "-i", "s1").then(() => true, () => false));
  await open("workflow?app=kiosk&id=s1");
  await page.locator(".fault").getByText("after 2 attempts").waitFor();
  await page.getByRole("button", { name: "Retry", exact: true }).click();
  await page.locator(".fault").getByText("after 4 attempts").waitFor();
  await page.locator("details.lane", { hasText: "charge" }).getByText("4 attempts").waitFor();
  const call = page.getByRole("region", { name: "Failed call" });
  await call.getByRole("heading", { name: "The activity charge called till, which failed" }).waitFor();
  await call.locator("pre", { hasText: /TypeError: the till has no change <img[^]*till\.mjs/ }).waitFor();
  await check("workflow-failed-call");
  assert.match(await dapr("workflow", "explain", "s1", "-a", "kiosk"), /to the app till [^]*its log: +TypeError: the till has no change/);
  const { failedCall, traceID } = JSON.parse(await dapr("workflow", "explain", "s1", "-a", "kiosk", "-o", "json"));
  assert.equal(failedCall.appID, "till");
  await failing.stop();

  // The lines of both apps, and those of the crash, are now in earlier runs.
  const { stop } = await run(/up and running!/);
  const line = (text) => page.locator(".log p", { hasText: text });
  await open(`trace?id=${traceID}`);
  await follow(page.getByRole("link", { name: "Logs of this trace" }));
  await line("the kiosk charges s1").first().waitFor();
  await line("the till has no change").first().waitFor();
  assert.equal(await line("the till is locked").count(), 0);
  await check("logs-of-trace");
  await follow(page.getByLabel("Routine lines"));
  assert.ok(page.url().includes(`trace=${traceID}`), "a filter keeps the trace");
  await line("the till has no change").first().waitFor();

  await open(`trace?id=${traceID}`);
  await follow(page.getByRole("link", { name: "Log at this time" }));
  await line("the kiosk charges s1").first().waitFor();
  await line("the till has no change").first().waitFor();

  await open("logs?id=till&q=is+locked");
  await page.locator(".log mark").first().waitFor();
  await stop();
};
