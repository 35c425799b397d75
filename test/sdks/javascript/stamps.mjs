// A worker whose inputs differ in each replay. See rollout_test.go.
import { randomInt, randomUUID } from "node:crypto";
import { createRequire } from "node:module";

// The test chooses the version of the SDK.
const { WorkflowRuntime } = createRequire(process.env.SDK_PROJECT)("@dapr/dapr");

const stamp = () => ({ at: new Date(), ms: Date.now(), id: randomUUID(), die: randomInt(6) });

async function* stamps(ctx) {
  for (let n = 0; n < 8; n++) {
    yield ctx.callActivity("note", stamp());
    if (n === 5) {
      ctx.setCustomStatus("approval pending");
      yield ctx.waitForExternalEvent("approval");
    }
  }
}

await new WorkflowRuntime().registerWorkflowWithName("stamps", stamps).registerActivityWithName("note", async () => {}).start();
