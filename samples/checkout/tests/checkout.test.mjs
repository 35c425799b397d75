// Run in the folder above: dapr test -f . -- node --test tests/checkout.test.mjs

import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";

const { DAPR_TEST_URL, DAPR_TEST_TOKEN, DAPR_TEST_HTTP_SHOP, DAPR_TEST_HTTP_PAYMENT, DAPR_HTTP_PORT } = process.env;

// Sends a POST if there is data, and else a GET.
async function call(url, data, headers) {
  const answer = await fetch(url, { method: data ? "POST" : "GET", body: JSON.stringify(data), headers: { "Content-Type": "application/json", ...headers } });
  const text = await answer.text();
  assert.ok(answer.ok, text);
  return text;
}

const world = async (path, data) => JSON.parse(await call(DAPR_TEST_URL + path, data, { Authorization: `Bearer ${DAPR_TEST_TOKEN}` }));
const timeout = "2m"; // for a busy machine
const status = async (id) => JSON.parse(await call(`${DAPR_TEST_HTTP_SHOP}/v1.0/workflows/dapr/${id}`)).runtimeStatus;
const reservation = (id) => call(`${DAPR_TEST_HTTP_SHOP}/v1.0/state/statestore/reserved-${id}`);

async function order(id, count) {
  await call(`http://127.0.0.1:${DAPR_HTTP_PORT}/v1.0/invoke/shop/method/orders`, { id, item: "hat", count });
  await world("/quiet", { timeout });
}

beforeEach(() => world("/reset", { timeout }));

test("an approval expires after three days", async () => {
  await order("a", 50);
  await world("/advance", { by: "71h", timeout });
  assert.equal(await status("a"), "RUNNING");
  assert.notEqual(await reservation("a"), "");
  await world("/advance", { by: "1h", timeout });
  assert.equal(await status("a"), "FAILED");
  assert.equal(await reservation("a"), "");
});

test("a payment that fails twice is tried again", async () => {
  await world("/faults", { app: "payment", name: "charges", kind: "error", count: 2 });
  await order("b", 2);
  await world("/advance", { by: "1m", timeout }); // the workflow pauses before each retry
  assert.equal(await status("b"), "COMPLETED");
  const { items } = await world("/calls?from=shop&to=payment");
  assert.deepEqual(items.map((c) => c.injected ?? false), [true, true, false]);
});

test("an event that arrives twice leaves the same receipt", async () => {
  await world("/faults", { app: "payment", kind: "duplicate", count: 1 });
  await order("c", 2);
  assert.equal((await world("/events?topic=orders")).items.length, 1);
  const [receipt] = JSON.parse(await call(`${DAPR_TEST_HTTP_PAYMENT}/v1.0/state/statestore/bulk`, { keys: ["c"] }));
  assert.deepEqual(receipt.data, { item: "hat", count: 2, total: 30 });
  assert.notEqual(receipt.etag, "1"); // it was saved again
});
