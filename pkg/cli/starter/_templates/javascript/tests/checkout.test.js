import assert from "node:assert/strict";
import { test } from "node:test";
import { useDapr } from "./dapr.mjs";

// useDapr runs the apps of dapr.yaml, with empty stores and a virtual clock.
const dapr = useDapr();

/** @type {(item: string, total: number) => Promise<string>} */
const order = async (item, total) => (await dapr.invoke("orders", "orders", { id: `${item}-1`, item, total })).id;
/** @type {(id: string) => Promise<string | null>} */
const result = async (id) => (await dapr.invoke("orders", `orders/${id}`)).result;

test("an approved order gets an invoice", async () => {
  const id = await order("piano", 5000);
  await dapr.invoke("orders", `orders/${id}/approve`, {});
  await dapr.quiet();

  assert.equal(await result(id), "paid");
  assert.equal((await dapr.invoke("billing", `invoices/${id}`)).total, 5000);
});

test("a large order expires after three days", async () => {
  const id = await order("piano", 5000);
  await dapr.advance("71h");
  assert.equal(await result(id), null);

  await dapr.advance("1h");
  assert.equal(await result(id), "expired");
  assert.deepEqual(await dapr.calls({ to: "billing" }), []);
});

test("an order outlasts an outage of billing", async () => {
  await dapr.fault("error", { app: "billing", count: 5 });
  const id = await order("hat", 20);
  await dapr.advance("1h");

  assert.equal(await result(id), "paid");
  assert.equal((await dapr.calls({ to: "billing" })).length, 6);
  assert.equal((await dapr.events({ topic: "sales" })).length, 1);
});
