import assert from "node:assert/strict";
import { test } from "node:test";
import { api, call, env, order, status, timeout } from "./environment.mjs";

const reservation = (id) => call(`${env.DAPR_TEST_HTTP_SHOP}/v1.0/state/statestore/reserved-${id}`);

test("an approval expires after three days", async () => {
  await order("a", 50);
  await api("/advance", { by: "71h", timeout });
  assert.equal(await status("a"), "RUNNING");
  assert.notEqual(await reservation("a"), "");
  await api("/advance", { by: "1h", timeout });
  assert.equal(await status("a"), "FAILED");
  assert.equal(await reservation("a"), "");
});
