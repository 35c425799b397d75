// An app whose activities fail, with its argument in the error, until the file "repaired" exists.

import { existsSync } from "node:fs";
import { WorkflowRuntime } from "@dapr/dapr";

function call(ctx) {
  if (!existsSync("repaired")) throw new Error(`${process.argv[2]} for ${ctx.getWorkflowInstanceId()}`);
}

async function* run(ctx, activity) {
  if (!activity) throw new TypeError("the order is empty");
  yield ctx.callActivity(activity);
}

await new WorkflowRuntime()
  .registerActivityWithName("charge", call)
  .registerActivityWithName("poll", call)
  .registerWorkflowWithName("order", run)
  .registerWorkflowWithName("gift", run)
  .start();

process.on("SIGTERM", () => process.exit(0));
