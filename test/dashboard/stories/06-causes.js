// Python's SDK wraps errors, and its stacks begin with its own frames. Each view leads with the cause.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";

export default async ({ page, home, open, check, dapr, start, until }) => {
  const write = (name, value) => writeFileSync(`${home}/testdata/${name}`, JSON.stringify(value));
  const workflow = { onFailure: [{ name: "stall", action: "stall" }] };
  write("ledger-config.yaml", { apiVersion: "dapr.io/v1alpha1", kind: "Configuration", metadata: { name: "ledger" }, spec: { workflow } });
  write("ledger.yaml", { version: 1, apps: [{ appID: "ledger", appDirPath: ".", configFilePath: "ledger-config.yaml", command: [process.env.PYTHON_WITH_SDK, "ledger.py"] }] });
  const { stop } = await start(/up and running!/, "run", "-f", `${home}/testdata/ledger.yaml`);
  const run = (name, input) => dapr("workflow", "run", name, "-a", "ledger", "-i", name, "--input", input);
  await until("the start is stored", () => run("persist", "price").then(() => true, () => false));
  await Promise.all([run("call", "save"), run("stall", "price"), run("parent", "price"), run("forgive", "price"), run("typo", "totl")]);

  await open("workflows?app=ledger");
  const row = (name) => page.getByRole("region", { name: "Instances" }).getByRole("row", { name }).waitFor();
  await row(/^Failed call call (\w+: )*state store archive is not found/);
  await row(/^Failed parent parent KeyError: 'hat' activity price .*ledger.py/);
  await row(/^Failed typo typo KeyError: 'totl' .*ledger.py/);
  await row(/^Stalled stall stall KeyError: 'hat' activity price/);
  await row(/^Retrying persist persist KeyError: 'hat' attempt 3 · activity price/);
  await row(/^Running forgive forgive needs a price/);
  await check("workflows-causes");

  const fault = page.locator(".fault");
  for (const [id, expected] of [
    ["persist", /^Retrying the activity price\s+attempt 3, due in \d+ min\s+KeyError: 'hat'\s.*ledger.py.*price/s],
    ["parent", /^Caused by the activity price\s+KeyError: 'hat'\s.*ledger.py.*In the child workflow child/s],
    ["typo", /^The instance failed\s+KeyError: 'totl'\s.*ledger.py.*typo/s],
    ["stall", /^Caused by the activity price\s+KeyError: 'hat'\s.*ledger.py.*price/s],
  ]) {
    await open(`workflow?app=ledger&id=${id}`);
    assert.match(await fault.innerText(), expected);
    assert.doesNotMatch(await fault.innerText(), /site-packages/);
    if (process.env.SHOTS) await check(`workflow-cause-${id}`);
  }
  await fault.getByText("Full error and stack trace").click();
  await fault.getByText(/site-packages[^]*return prices/).waitFor();
  await check("workflow-stack");

  await open("");
  await page.getByText("The newest is stall of stall: KeyError: 'hat', in the activity price").first().waitFor();
  if (process.env.SHOTS) await check("overview-causes");

  await open("jobs?filter=workflow");
  await page.getByRole("row", { name: /Fires a workflow's timer ledger \/ persist/ }).first().waitFor();
  assert.equal(await page.getByRole("button", { name: "Delete" }).count(), 0);
  await check("jobs-internal");
  for (const id of ["persist", "forgive", "stall"]) await dapr("workflow", "terminate", id, "-a", "ledger"); // later stories list all jobs
  await stop();
};
