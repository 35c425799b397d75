// The two apps of project.js. "orders" has a worker. "billing" has none, drops the events with "refused", and exits if the file "crash" exists.

import { existsSync } from "node:fs";
import { createServer } from "node:http";

if (process.argv[2] === "orders") {
  const { WorkflowRuntime } = await import("@dapr/dapr");
  await new WorkflowRuntime().registerWorkflowWithName("order", async () => "sold").start();
} else {
  if (existsSync("crash")) process.exit(3);
  const subscriptions = [
    { pubsubname: "pubsub", topic: "sales", route: "/event", deadLetterTopic: "unpaid" },
    { pubsubname: "pubsub", topic: "news", route: "/event" },
  ];
  createServer(async (req, res) => {
    if (req.url === "/dapr/subscribe") return res.end(JSON.stringify(subscriptions));
    if (req.url === "/crash") process.exit(3);
    const body = (await req.toArray()).join("");
    res.end(JSON.stringify(body.includes("refused") ? { status: "DROP" } : {}));
  }).listen(process.env.APP_PORT, "127.0.0.1");
}

process.on("SIGTERM", () => process.exit(0));
