// A worker whose payments fail while the file DOWN exists. See outage_test.go.
import { appendFileSync, existsSync } from "node:fs";
import { createRequire } from "node:module";

// The test chooses the version of the SDK.
const { WorkflowRuntime } = createRequire(process.env.SDK_PROJECT)("@dapr/dapr");

await new WorkflowRuntime()
  .registerActivityWithName("step", (_, what) => {
    if (what.startsWith("charge") && existsSync(process.env.DOWN)) throw new Error(`the bank cannot ${what}`);
    appendFileSync(process.env.RAN, what + "\n");
  })
  .registerWorkflowWithName("Outage", async function* (ctx, order) {
    yield ctx.callActivity("step", `reserve ${order}`);
    yield ctx.waitForExternalEvent("approval");
    yield ctx.callActivity("step", `charge ${order}`);
    yield ctx.callActivity("step", `ship ${order}`);
  })
  .start();
