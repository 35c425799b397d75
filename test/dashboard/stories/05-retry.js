// A service fails under some workflows. They are grouped by their error, and go on after the repair.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";

export default async ({ page, home, open, follow, done, check, dapr, start, until, hostile, hostileShown }) => {
  const write = (name, value) => writeFileSync(`${home}/testdata/${name}`, JSON.stringify(value));
  const workflow = { activityRetries: [{ name: "poll", maxAttempts: 3, interval: "1h" }], onFailure: [{ name: "order", action: "stall" }] };
  write("bank-config.yaml", { apiVersion: "dapr.io/v1alpha1", kind: "Configuration", metadata: { name: "bank" }, spec: { workflow } });
  write("bank.yaml", { version: 1, apps: [{ appID: "bank", appDirPath: ".", configFilePath: "bank-config.yaml", command: ["node", "bank.mjs", hostile] }] });
  const { stop } = await start(/up and running!/, "run", "-f", `${home}/testdata/bank.yaml`);
  const run = (name, id, input) => dapr("workflow", "run", name, "-a", "bank", "-i", id, "--input", input);
  const status = (text) => page.locator(".summary .badge", { hasText: text }).waitFor();
  const confirm = async (button, message) => {
    await page.getByRole("button", { name: button, exact: true }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Confirm" }).click();
    await done(message);
  };
  await until("the start is stored", () => run("gift", "failed", "charge").then(() => true, () => false));
  await Promise.all([run("gift", "late", "charge"), run("order", "ann", "charge"), run("order", "bob", "charge"), run("order", "broken", "null"), run("order", "pausing", "poll")]);

  await open("workflow?app=bank&id=pausing");
  const lane = page.locator("details.lane", { hasText: "attempt 2 of 3" }).filter({ hasText: "Retrying" });
  await lane.locator("summary").click();
  await lane.getByText(hostileShown).waitFor();
  await lane.getByText("Next attempt").waitFor();
  await status("Retrying");
  await page.locator(".fault", { hasText: "Retrying the activity poll" }).getByText(/attempt 2 of 3, due in/).waitFor();
  await check("workflow-retrying");
  await open("workflow?app=bank&id=failed");
  await status("Failed");
  await open("workflow?app=bank&id=ann");
  await status("Stalled");
  await page.locator("details.lane", { hasText: "charge" }).filter({ hasText: /Failed/ }).first().waitFor();
  await page.getByRole("heading", { name: "Caused by the activity charge" }).waitFor();
  await page.getByText(/--app-id bank [^;]*retry ann --give-up/).waitFor();
  await page.locator(".fault .alert").getByText("bank.mjs").waitFor();
  await check("workflow-stalled");

  await open("workflows?app=bank");
  const groups = page.getByRole("region", { name: "Stalled by an error" }).locator("tbody tr");
  await groups.filter({ hasText: hostileShown }).getByRole("button", { name: "Retry 2" }).waitFor();
  await groups.filter({ hasText: "the order is empty" }).waitFor();
  assert.equal(await groups.count(), 2);
  await page.getByRole("row", { name: /^Retrying pausing order .* attempt 2 of 3 · activity poll/ }).waitFor();
  await check("workflows-stalled");
  write("repaired", true);
  await confirm("Retry 2", "Retried 2 of 2 instances");
  await open("workflow?app=bank&id=bob");
  await status("Completed");

  await open("workflow?app=bank&id=pausing");
  await page.getByRole("button", { name: "Retry now" }).click();
  await done("The instance goes on");
  await status("Completed");
  await open("workflow?app=bank&id=broken");
  await confirm("Give up", "The instance was given up");
  await status("Failed");
  await open("workflow?app=bank&id=failed");
  await page.locator(".toolbar").getByRole("button", { name: "Retry" }).waitFor();
  assert.deepEqual(await page.locator("main button:visible", { hasText: /Re(try|run)/ }).allInnerTexts(), ["Retry"]);
  await page.getByText("Start a new instance instead").click();
  await confirm("Rerun from failure", "started.");
  await status("Completed");
  await open("workflow?app=bank&id=failed");
  await page.getByRole("link", { name: /^failed-rerun-/ }).waitFor();
  assert.equal(await page.getByRole("button", { name: /^(Retry|Rerun from failure)$/ }).count(), 0);

  await open("workflows?app=bank&status=FAILED");
  const failed = page.getByRole("region", { name: "Failed with an error" }).locator("tbody tr");
  await failed.filter({ hasText: hostileShown }).getByRole("button", { name: "Retry 1" }).waitFor();
  await page.getByRole("link", { name: "Failed 2 + 1 rerun" }).waitFor();
  await page.getByRole("row", { name: /^Failed, rerun failed/ }).getByRole("link", { name: /^failed-rerun-/ }).waitFor();
  await check("workflows-rerun");
  await open("workflow?app=bank&id=late");
  await page.getByText(/--app-id bank .*retry late/).waitFor();
  await check("workflow-failed-remedy");
  await page.getByRole("button", { name: "Retry", exact: true }).click();
  await done("The instance goes on");
  await status("Completed");
  await page.locator("details.lane", { hasText: "Retried" }).waitFor();
  await page.locator("details.lane", { hasText: "2 attempts" }).waitFor();

  await open("logs?id=bank");
  const routine = page.locator(".log p", { hasText: /STATUS_COMPLETED|INFO \[Workflow, TaskHub/ });
  await page.locator(".log p", { hasText: "STATUS_FAILED" }).first().waitFor();
  assert.equal(await routine.count(), 0);
  await follow(page.getByLabel("Routine lines"));
  await routine.filter({ hasText: "STATUS_COMPLETED" }).first().waitFor();
  await routine.filter({ hasText: "TaskHubWorker" }).first().waitFor();
  await stop();
};
