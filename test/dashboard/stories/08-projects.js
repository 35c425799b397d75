// Two projects have the same app IDs and the same order. Each sees only its own traces, links and crashes.

import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { startProject } from "../project.js";

export default async (tools) => {
  const { page, open, follow, check, dapr, until } = tools;
  const shop = await startProject(tools, "shop");
  const outlet = await startProject(tools, "outlet");
  const place = async (project) => {
    await project.dapr("workflow", "run", "order", "-a", "orders", "-i", "hat-1", "--wait");
    const [, id] = (await project.dapr("workflow", "explain", "hat-1", "-a", "orders")).match(/Trace:? +(\w+)/);
    await until("the workflow's span has arrived", async () => /hat-1/.test(await project.dapr("trace", id, "-o", "json").catch(() => "")));
    return id;
  };
  const [ofShop, ofOutlet] = await Promise.all([place(shop), place(outlet)]);

  assert.match(await outlet.dapr("trace", "-o", "json"), new RegExp(ofOutlet));
  assert.doesNotMatch(await outlet.dapr("trace", "-o", "json"), new RegExp(ofShop));
  await assert.rejects(outlet.dapr("trace", ofShop), new RegExp(`--namespace ${shop.namespace}`));
  assert.match(await dapr("trace", "-o", "json"), new RegExp(ofShop), "outside a project, the command shows the whole machine");

  await open(outlet.view("traces"));
  await page.locator(`#trace-${ofOutlet}`).waitFor();
  assert.equal(await page.locator(`#trace-${ofShop}`).count(), 0);
  await open(outlet.view(`trace?id=${ofShop}`));
  await page.getByText(`This trace belongs to the namespace ${shop.namespace}`).waitFor();
  await check("trace-foreign");
  await follow(page.getByRole("link", { name: `Open it in ${shop.namespace}` }));
  const workflowLinks = page.locator(".detail a[href^='workflow?']");
  assert.match(await workflowLinks.first().evaluate((a) => a.href), new RegExp(`/ns/${shop.namespace}/workflow`));

  // A span of an earlier release names no namespace, so it stays readable, but leads to nobody's order.
  const tags = { "durabletask.task.instance_id": "hat-1" };
  const old = { traceId: "01d", id: "1", name: "earlier order", localEndpoint: { serviceName: "orders" }, tags };
  await fetch(`http://127.0.0.1:${process.env.TRACES_PORT}/api/v2/spans`, { method: "POST", body: JSON.stringify([old]) });
  await open(outlet.view("traces"));
  await follow(page.getByRole("link", { name: "earlier order" }));
  await page.locator(".lane", { hasText: "earlier order" }).waitFor();
  assert.equal(await workflowLinks.count(), 0);

  await outlet.dapr("workflow", "run", "order", "-a", "billing", "-i", "astray");
  await open(outlet.view("workflows"));
  assert.equal(await page.getByLabel("App").inputValue(), "orders", "the menu opens the app that has a worker");

  // The diagnostics show a crash, but only in the project that has it.
  const diagnostics = page.locator("#diagnostics .findings");
  const crash = diagnostics.getByText(/the app billing/).first();
  await open(shop.view(""));
  writeFileSync(`${shop.dir}/crash`, "");
  await assert.rejects(shop.dapr("invoke", "-a", "billing", "-m", "crash"));
  await crash.waitFor({ timeout: 50_000 }); // otherwise they are kept for a minute
  await open(outlet.view(""));
  assert.doesNotMatch(await diagnostics.innerText(), /billing/);
  assert.doesNotMatch(await page.locator(".attention").innerText(), /exit|crash/i);
  rmSync(`${shop.dir}/crash`);
  await Promise.all([shop.stop(), outlet.stop()]);
};
