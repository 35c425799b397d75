// The shop's worker with a port, at which it logs each reminder, job and event.

import { createServer } from "node:http";
import { text } from "node:stream/consumers";

const responses = {
  "/dapr/config": { entities: ["Cart"] },
  "/dapr/subscribe": [{ pubsubname: "pubsub", topic: "later", route: "/later" }],
};

createServer(async (request, response) => {
  const body = await text(request);
  if (request.method !== "GET") console.log(`Received ${request.url} ${body}`);
  response.setHeader("Content-Type", "application/json");
  response.end(JSON.stringify(responses[request.url] ?? {}));
}).listen(3000);

await import("./worker.mjs");
