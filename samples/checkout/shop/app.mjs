// The shop takes orders over HTTP and from a topic, and starts a workflow for each. It is also the worker that runs them.

import { createServer } from "node:http";
import { WorkflowRuntime } from "@dapr/dapr";
import { announce, charge, order, release, reserve } from "./order.mjs";
import { call, textOf } from "./sidecar.mjs";

// The SDK neither sends nor receives a trace. So the shop starts the workflow over HTTP, and the activities get the
// trace in their input.
async function takeOrder(sent, traceparent) {
  const { id, item, count = 1, card } = sent ?? {};
  if (!id || !item) throw new SyntaxError("an order needs an id and an item");
  if (!Number.isInteger(count) || count < 1) throw new SyntaxError("the count must be 1 or more");
  const stock = await textOf(await call("GET", `state/statestore/stock-${encodeURIComponent(item)}`, traceparent));
  if (stock && !(Number(stock) >= count)) throw new Error(`${id} needs ${count} x ${item}, but stock-${item} is ${stock}`);
  const start = `workflows/dapr/order/start?instanceID=${encodeURIComponent(id)}`;
  const answer = await call("POST", start, traceparent, { item, count, card, traceparent });
  if (answer.status !== 409) await textOf(answer); // 409 means that the order has arrived before, and is running
}

// An event that fails goes to the dead-letter topic. "dapr topics replay" sends it here again.
const subscriptions = [{ pubsubname: "pubsub", topic: "web-orders", route: "/web-orders", deadLetterTopic: "failed-orders" }];

const worker = new WorkflowRuntime().registerWorkflow(order);
for (const activity of [reserve, release, charge, announce]) worker.registerActivity(activity);
await worker.start();

const server = createServer(async (req, res) => {
  if (req.url === "/dapr/subscribe") return res.end(JSON.stringify(subscriptions));
  if (req.method !== "POST" || !["/orders", "/web-orders"].includes(req.url)) return res.writeHead(404).end();
  let text = "";
  for await (const piece of req) text += piece;
  try {
    const body = JSON.parse(text);
    await takeOrder(req.url === "/orders" ? body : body.data, req.headers.traceparent);
    res.end("Thank you!");
  } catch (err) {
    console.error(`Order refused: ${err.message}`);
    res.writeHead(err instanceof SyntaxError ? 400 : 500).end(err.message);
  }
});
server.listen(process.env.APP_PORT, "127.0.0.1");

process.on("SIGTERM", () => process.exit(0));
