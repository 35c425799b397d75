// After the apps have ended, --kept opens what they have left.

import assert from "node:assert/strict";

export default async ({ page, open, dapr, order, start, until }) => {
  await order({ id: "kept", item: "scarf" });
  await until("the order is paid", async () => (await dapr("logs", "payment")).includes("Order kept costs 20"));
  await dapr("stop", "-f", ".");
  const { match: url, stop } = await start(/http:\S+(?=\n)/, "dashboard", "--port", "0", "--kept", "--read-only");
  await page.goto(url);
  await open(new URL("app?id=payment", page.url()).href);
  await page.locator(".log").getByText("Order kept costs 20").first().waitFor();
  await page.getByRole("row", { name: /statestore state\..* Loaded/ }).waitFor();
  assert.ok(await page.getByRole("button", { name: "Invoke" }).isDisabled());
  const { httpPort } = JSON.parse(await dapr("list", "-o", "json")).find((app) => app.appId === "payment");
  assert.equal((await (await fetch(`http://127.0.0.1:${httpPort}/v1.0/state/statestore/kept`)).json()).total, 20);

  await stop();
  await page.getByText("The dashboard is not responding").waitFor();
  assert.doesNotMatch(await dapr("list"), /payment/);
};
