// Gives each test file an environment of its own, because Node runs each file in a process of its own.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, beforeEach } from "node:test";

export const timeout = "2m"; // for a busy machine
export let env = process.env;

// Sends a POST if there is data, and else a GET.
export async function call(url, data, headers, method = data ? "POST" : "GET") {
  const answer = await fetch(url, { method, body: JSON.stringify(data), headers: { "Content-Type": "application/json", ...headers } });
  const text = await answer.text();
  assert.ok(answer.ok, text);
  return text;
}

// Calls the test API.
export const api = async (path, data, method) => JSON.parse(await call(env.DAPR_TEST_URL + path, data, { Authorization: `Bearer ${env.DAPR_TEST_TOKEN}` }, method));

// The set-up: ask "dapr test" for an environment, or start one. A file names its mocks in its import: environment.mjs?mock=prices
const mock = new URL(import.meta.url).searchParams.getAll("mock");
env = env.DAPR_TEST_URL
  ? await api("/environments", { name: process.argv[1].split(/[\\/]/).pop(), mock })
  : JSON.parse(execFileSync("dapr", ["test", "up", "-f", ".", ...mock.map((name) => `--mock=${name}`)], { cwd: new URL("..", import.meta.url) }));
beforeEach(() => api("/reset", { timeout }));
after(() => api("/environment", {}, "DELETE"));

export const status = async (id) => JSON.parse(await call(`${env.DAPR_TEST_HTTP_SHOP}/v1.0/workflows/dapr/${id}`)).runtimeStatus;

export async function order(id, count) {
  await call(`http://127.0.0.1:${env.DAPR_HTTP_PORT}/v1.0/invoke/shop/method/orders`, { id, item: "hat", count });
  await api("/quiet", { timeout });
}
