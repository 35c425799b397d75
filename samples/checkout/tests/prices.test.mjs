import assert from "node:assert/strict";
import { test } from "node:test";
import { api, order, status } from "./environment.mjs?mock=prices";

test("an order costs what the prices app says", async () => {
  await api("/mocks", { mock: "prices", method: "price/hat", body: { price: 7 } });
  await order("d", 2);
  assert.equal(await status("d"), "COMPLETED");
  assert.equal((await api("/events?topic=orders")).items[0].data.total, 14);
  const { items } = await api("/received?mock=prices");
  assert.deepEqual(items.map((r) => r.from), ["payment"]);
});
