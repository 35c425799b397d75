// A shop that submits the orders of FLOWS, handles them, and writes what happens into NOTES. app.py is its twin.
// scenario_test.go describes a flow, and outcome_test.go the notes.
import { createHash } from "node:crypto";
import { openSync, writeSync } from "node:fs";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

/**
 * @typedef {{via: string, count: number, wave: number, startMs: number, gapMs: number, steps: number, operation: string,
 *   bids: number[], width: number, bytes: number, latencyMs: number, declines: boolean}} Flow
 * @typedef {Flow & {id: string, step: number}} Order
 * @typedef {import("../sdks/javascript/node_modules/@dapr/dapr/index.js").WorkflowContext} Context
 */

// Existing apps have the SDK 3.18.
const load = createRequire(new URL("../sdks/javascript/", import.meta.url));
/** @type {typeof import("../sdks/javascript/node_modules/@dapr/dapr/index.js")} */
const dapr = load("@dapr/dapr");

const { APP_PORT, BACKLOG, DAPR_HTTP_PORT, FLOWS = "", NOTES = "" } = process.env;
const sidecar = `http://127.0.0.1:${DAPR_HTTP_PORT}`;
const notes = openSync(NOTES, "a");
const app = load("express")();
const server = new dapr.DaprServer({ serverPort: APP_PORT, serverHttp: app });
const client = server.client;
const workflows = new dapr.DaprWorkflowClient();

/** @type {(order: Order, kind: string, ...details: unknown[]) => number} */
const note = (order, kind, ...details) => writeSync(notes, `${order.id} ${kind} ${details.map((d) => JSON.stringify(d)).join(" ")}\n`);

/** @type {<T>(length: number, f: (i: number) => T) => T[]} */
const times = (length, f) => Array.from({ length }, (_, i) => f(i));

/** Throws the error that the SDK returns. @param {{error?: Error}} response */
function check({ error }) {
  if (error) throw error;
}

/** Calls an API for which the SDK has no method. @param {string} path @param {object} body */
async function post(path, body) {
  const response = await fetch(sidecar + path, { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
}

/** @param {Order} order @param {string} key */
async function operate(order, key) {
  const value = key.padEnd(order.bytes, "x");
  switch (order.operation) {
    case "sleep":
      return sleep(order.latencyMs, key);
    case "send":
      return client.binding.send("service", "post", value, { path: `/${order.id}/${key}/${order.latencyMs}ms` });
    case "query":
      return client.binding.send("reports", "query", "", { sql: `select '${key}' from pg_sleep(${order.latencyMs / 1000})` });
    case "save":
      check(await client.state.save("store", [{ key, value }]));
      break;
    case "transact":
      await client.state.transaction("store", [key, `${key}-copy`].map((key) => ({ operation: "upsert", request: { key, value } })));
  }
  return createHash("sha1").update(String(await client.state.get("store", key))).digest("hex").slice(0, 8);
}

/** @param {Order} order */
async function handle(order) {
  const results = await Promise.all(times(order.width, (i) => operate(order, `${order.id}-${order.step}-${i}`)));
  note(order, "handled", order.step, results);
  if (order.declines) throw new Error("the card is declined");
  return results;
}

class Cart extends dapr.AbstractActor {
  /** @param {Order} order */
  async add(order) {
    const results = await handle(order);
    await this.getStateManager().setState(order.id, results);
    return results;
  }

  /** @param {Order} order */
  async remind(order) {
    await this.registerActorReminder(order.id, dapr.Temporal.Duration.from({ seconds: 1 }), undefined, undefined, JSON.stringify(order));
  }

  /** @param {any} order */
  async receiveReminder(order) {
    await this.add(order);
  }
}
const carts = new dapr.ActorProxyBuilder(Cart, client);

/** @param {Order} order */
const steps = (order) => times(order.steps, (i) => ({ ...order, step: order.step + i, steps: 1 }));

/** @type {Record<string, (ctx: Context, input: any) => AsyncGenerator<unknown, unknown, any>>} */
const shapes = {
  async *chain(ctx, order) {
    const results = [];
    for (const part of steps(order)) results.push(yield ctx.callActivity("step", part));
    return results;
  },
  async *fanout(ctx, order) {
    return yield ctx.whenAll(steps(order).map((part) => ctx.callActivity("step", part)));
  },
  async *children(ctx, order) {
    return yield ctx.whenAll(steps(order).map((part) => ctx.callChildWorkflow("chain", part)));
  },
  async *saga(ctx, order) {
    try {
      yield ctx.callActivity("step", { ...order, step: -1, declines: true });
    } catch (error) {
      if (!String(error).includes("declined")) throw error;
      return yield* shapes.chain(ctx, order);
    }
  },
  async *approval(ctx, order) {
    yield ctx.whenAny([ctx.waitForExternalEvent("approved"), ctx.createTimer(3600)]);
    return yield* shapes.chain(ctx, order);
  },
  async *entity(ctx, earlier) {
    const order = yield ctx.waitForExternalEvent("item");
    const results = [...(earlier ?? []), yield ctx.callActivity("step", order)];
    if (results.length === order.steps) return results;
    ctx.continueAsNew(results, true);
  },
  async *poll(ctx) {
    const items = [yield ctx.waitForExternalEvent("item")];
    yield ctx.createTimer(2);
    for (let next = ctx.waitForExternalEvent("item"); next.isComplete; next = ctx.waitForExternalEvent("item")) items.push(next.getResult());
    const best = Math.max(...items.map((item) => item.bids[item.step]));
    // This SDK records no waits, so an event without an effect would start another instance. The count gives each an effect.
    yield ctx.callActivity("step", { ...items[0], step: 0, best, bidders: items.length });
    return [best];
  },
};

/** @param {Order} order */
async function submit(order) {
  const { id, via, declines } = order;
  const padded = { ...order, padding: "x".repeat(order.bytes) };
  const cart = carts.build(new dapr.ActorId(id.slice(0, -1))); // ten orders share an actor
  switch (via) {
    case "direct":
      return handle(order);
    case "invoke":
      return client.invoker.invoke("shop", "handle", dapr.HttpMethod.POST, padded);
    case "actor":
      return cart.add(order);
    case "reminder":
      return cart.remind(order);
    case "topic":
      return check(await client.pubsub.publish("broker", declines ? "risky" : "orders", padded));
    case "job":
      return post(`/v1.0-alpha1/jobs/${id}`, { dueTime: "1s", data: order, failurePolicy: declines ? { drop: {} } : undefined });
    case "entity":
    case "poll":
      for (let step = 0; step < order.steps; step++) await post(`/v1.0/workflows/dapr/${id}/raiseEvent/item/orStart/${via}`, { ...order, step });
      return;
    default:
      await workflows.scheduleNewWorkflow(via, order, id);
      if (via === "approval") await workflows.raiseEvent(id, "approved");
  }
}

/** @param {Order} order */
async function output(order) {
  const state = await workflows.waitForWorkflowCompletion(order.id, true, 3600);
  const results = JSON.parse(state?.serializedOutput || "null");
  const wrongBid = order.via === "poll" && results?.[0] !== Math.max(...order.bids);
  if (!results || wrongBid) throw new Error(`the workflow has ended with ${results}: ${state?.workflowFailureDetails?.getErrorMessage()}`);
  return results;
}

/** @param {Order} order @param {Promise<unknown>} submission */
async function follow(order, submission) {
  try {
    const response = await submission;
    note(order, "returned", order.via in shapes ? await output(order) : response);
  } catch (error) {
    note(order, "error", String(error));
  }
}

async function serve() {
  const { SUCCESS, RETRY } = dapr.DaprPubSubStatusEnum;
  /** @param {Order} order */
  const callback = (order) => handle(order).then(() => SUCCESS, () => RETRY);
  await server.pubsub.subscribe("broker", "orders", callback);
  await server.pubsub.subscribeWithOptions("broker", "risky", { callback, deadLetterTopic: "dead" });
  await server.pubsub.subscribe("broker", "dead", async (order) => void note(order, "dead"));
  app.post(["/handle", "/job/:name"], (/** @type {{body: Order}} */ request, /** @type {any} */ response) =>
    handle(request.body).then((results) => response.json(results), (error) => response.status(500).send(String(error))));
  // The SDK does not catch the error of a reminder, which would end the process.
  const put = app.put.bind(app);
  app.put = (/** @type {string} */ path, /** @type {Function} */ handler) =>
    put(path, (/** @type {Function[]} */ ...[request, response, next]) => handler(request, response).catch(next));
  await server.actor.init();
  await server.actor.registerActor(Cart);
  await server.start();

  const worker = new dapr.WorkflowRuntime().registerActivityWithName("step", (_, order) => handle(order));
  for (const [name, shape] of Object.entries(shapes)) worker.registerWorkflowWithName(name, shape);
  await worker.start();
  while (!(await fetch(`${sidecar}/v1.0/healthz`)).ok) await sleep(100);
}

if (BACKLOG !== "true") await serve();
console.log("submitting orders");
/** @type {Flow[]} */
const flows = JSON.parse(FLOWS);
const submissions = flows.flatMap((flow, i) => times(flow.count, (n) => {
  const order = { ...flow, id: `${i}-${n}`, step: 0 };
  const submission = sleep(flow.startMs + Math.floor(n / flow.wave) * flow.gapMs).then(() => submit(order));
  follow(order, submission);
  return submission;
}));
await Promise.allSettled(submissions);
if (BACKLOG === "true") await serve();
