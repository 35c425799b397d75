import assert from "node:assert/strict";
import { test } from "node:test";
import { api, call, env, order, status, timeout } from "./environment.mjs";

test("a payment that fails twice is tried again", async () => {
  await api("/faults", { app: "payment", name: "charges", kind: "error", count: 2 });
  await order("b", 2);
  await api("/advance", { by: "1m", timeout }); // the workflow pauses before each retry
  assert.equal(await status("b"), "COMPLETED");
  const { items } = await api("/calls?from=shop&to=payment");
  assert.deepEqual(items.map((c) => c.injected ?? false), [true, true, false]);
});

test("an event that arrives twice leaves the same receipt", async () => {
  await api("/faults", { app: "payment", kind: "duplicate", count: 1 });
  await order("c", 2);
  assert.equal((await api("/events?topic=orders")).items.length, 1);
  const [receipt] = JSON.parse(await call(`${env.DAPR_TEST_HTTP_PAYMENT}/v1.0/state/statestore/bulk`, { keys: ["c"] }));
  assert.deepEqual(receipt.data, { item: "hat", count: 2, total: 30 });
  assert.notEqual(receipt.etag, "1"); // it was saved again
});
