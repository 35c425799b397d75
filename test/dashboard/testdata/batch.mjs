// An app whose workflow retries an activity and then fans out, and which logs each call with its trace.

import { createServer } from "node:http";
import { WorkflowRuntime } from "@dapr/dapr";

let downloads = 0;
await new WorkflowRuntime()
  .registerActivityWithName("download", () => {
    if (++downloads < 3) throw new Error("the server is busy");
  })
  .registerActivityWithName("resize", (_, picture) => {
    if (picture === 137) throw new Error("picture 137 is damaged");
  })
  .registerWorkflowWithName("album", async function* (ctx) {
    for (;;) {
      try {
        yield ctx.callActivity("download");
        break;
      } catch {
        yield ctx.createTimer(1); // the SDK has no retry policy
      }
    }
    for (let picture = 1; picture <= 200; picture++) ctx.callActivity("resize", picture);
    yield ctx.waitForExternalEvent("checked"); // whenAll of the SDK fails the workflow if a result follows a failure
  })
  .registerWorkflowWithName("approval", async function* (ctx) {
    yield ctx.waitForExternalEvent("approved");
  })
  .start();

createServer((req, res) => {
  if (req.url === "/dapr/subscribe") {
    return res.end(JSON.stringify([{ pubsubname: "pubsub", topic: "uploads", route: "/upload", deadLetterTopic: "dead-uploads" }]));
  }
  if (req.url !== "/upload") return res.writeHead(404).end();
  for (const step of ["open", "scan", "decode", "measure"]) console.log(`INFO ${step} the upload`);
  console.log(`ERROR the disk is full traceparent=${req.headers.traceparent}\n    at store (upload.js:7)`);
  for (const step of ["close", "forget", "rest"]) console.log(`INFO ${step} the upload`);
  res.writeHead(507).end(`<h1 data-injected>The disk is full</h1>\n${"and more ".repeat(1000)}`);
}).listen(process.env.APP_PORT, "127.0.0.1");

process.on("SIGTERM", () => process.exit(0));
