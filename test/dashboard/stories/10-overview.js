// An order fails, and the map shows where.

import assert from "node:assert/strict";

export default async ({ page, open, check, dapr, order }) => {
  await open("");
  await page.locator(".node.topic", { hasText: "web-orders" }).waitFor(); // a subscription is on the map before its first event
  await order({ id: "m1", item: "hat" });
  await order({ id: "m2", item: "unicorn" });

  // The page has not been loaded again.
  const failed = page.locator(".tag.failed", { hasText: "payment to prices" });
  await failed.getByText(/^\d+ failed$/).waitFor();
  await page.locator(".tag", { hasText: "payment to statestore" }).waitFor();
  await page.locator(".tag", { hasText: "web-orders to order" }).waitFor();
  await page.locator(".tag", { hasText: "shop to orders" }).waitFor();
  await page.locator(".node.workflow").waitFor();
  // The status 404 is a normal answer, so the entry is that of the order.
  await page.locator(".attention li", { hasText: "failed workflow" }).getByText("dapr workflow list").waitFor();
  assert.equal(await page.locator(".attention").getByRole("link", { name: "Calls from payment to prices are failing" }).count(), 0);
  assert.equal(await failed.getAttribute("href"), "traces?app=payment&errors=1");
  const { appPort } = JSON.parse(await dapr("list", "-o", "json")).find((app) => app.appId === "payment");
  const url = page.locator(`a[href="http://localhost:${appPort}"]`);
  await url.waitFor();
  assert.equal(await page.getByRole("row", { name: /^shop / }).getByRole("link", { name: "http" }).count(), 0, "the shop has no port");
  await check("overview");

  await page.locator(".node", { hasText: "payment" }).focus();
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "payment", level: 1 }).waitFor();
  await url.waitFor();
};
