// An app with the given names. Its workflow, activity, keys, values and errors have the first one.

import { createServer } from "node:http";
import { WorkflowRuntime } from "@dapr/dapr";

const [name, topic, type] = process.argv.slice(2);
const sidecar = `http://127.0.0.1:${process.env.DAPR_HTTP_PORT}/v1.0`;

let attempts = 0;
const worker = new WorkflowRuntime();
worker.registerActivityWithName(name, (_, input) => {
  if (++attempts === 1) throw new Error(name);
  return input;
});
worker.registerWorkflowWithName(name, async function* (ctx, input) {
  ctx.setCustomStatus(name);
  try {
    yield ctx.callActivity(name, input);
  } catch {
    yield ctx.callActivity(name, input);
  }
  yield ctx.waitForExternalEvent("end");
});
await worker.start();

createServer(async (req, res) => {
  if (req.url === "/dapr/config") return res.end(JSON.stringify({ entities: [type] }));
  if (req.url === "/dapr/subscribe") {
    return res.end(JSON.stringify([
      { pubsubname: "pubsub", topic, route: "/event", deadLetterTopic: `dead-${topic}` },
      { pubsubname: "pubsub", topic: "unanswered", route: "/unanswered" },
    ]));
  }
  if (req.url === "/unanswered") return; // so its events wait
  if (req.url === "/event") return res.writeHead(500).end(name);
  if (req.url.endsWith("/method/remember")) {
    const actor = sidecar + req.url.replace("/method/remember", "");
    const post = (path, body) => fetch(actor + path, { method: "POST", body: JSON.stringify(body) });
    await post("/state", [{ operation: "upsert", request: { key: name, value: name } }]);
    await post(`/reminders/${encodeURIComponent(type)}`, { dueTime: "1h", period: "1h" });
  }
  res.end(JSON.stringify(name));
}).listen(process.env.APP_PORT, "127.0.0.1");

process.on("SIGTERM", () => process.exit(0));
