// The shop takes orders over HTTP, and starts a workflow for each. It is also the worker that runs them.

import { createServer } from "node:http";
import { WorkflowRuntime } from "@dapr/dapr";
import { announce, charge, order, release, reserve } from "./order.mjs";
import { call, textOf } from "./sidecar.mjs";

// The SDK neither sends nor receives a trace. So the shop starts the workflow over HTTP, and the activities get the
// trace in their input.
async function takeOrder(text, traceparent) {
  const { id, item, count = 1, card } = JSON.parse(text);
  if (!id || !item) throw new SyntaxError("an order needs an id and an item");
  if (!Number.isInteger(count) || count < 1) throw new SyntaxError("the count must be 1 or more");
  const start = `workflows/dapr/order/start?instanceID=${encodeURIComponent(id)}`;
  await textOf(await call("POST", start, traceparent, { item, count, card, traceparent }));
}

const worker = new WorkflowRuntime().registerWorkflow(order);
for (const activity of [reserve, release, charge, announce]) worker.registerActivity(activity);
await worker.start();

const server = createServer(async (req, res) => {
  if (req.method !== "POST" || req.url !== "/orders") return res.writeHead(404).end();
  let text = "";
  for await (const piece of req) text += piece;
  try {
    await takeOrder(text, req.headers.traceparent);
    res.end("Thank you!");
  } catch (err) {
    console.error(`Order refused: ${err.message}`);
    res.writeHead(err instanceof SyntaxError ? 400 : 500).end(err.message);
  }
});
server.listen(process.env.APP_PORT, "127.0.0.1");

process.on("SIGTERM", () => process.exit(0));
