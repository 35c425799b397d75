// A worker whose workflow runs the activities in its arguments, and then waits. See check_test.go.
import { appendFileSync } from "node:fs";
import { createRequire } from "node:module";

// The SDK is installed for the pages of the manual.
const { WorkflowRuntime } = createRequire(new URL("../../docs/", import.meta.url))("@dapr/dapr");

// The SDK has no patches, so changed code gets a new name.
const steps = process.argv.slice(2);
const workflow = (names) =>
  async function* (ctx, item) {
    for (const name of names) yield ctx.callActivity(name.replace("?", ""), item);
    yield ctx.waitForExternalEvent("approval");
  };

const runtime = new WorkflowRuntime()
  .registerWorkflowWithName("order", workflow(steps.filter((step) => !step.startsWith("?"))))
  .registerWorkflowWithName("order2", workflow(steps));
for (const name of steps.map((step) => step.replace("?", ""))) {
  runtime.registerActivityWithName(name, async (_, item) => {
    appendFileSync(process.env.RAN, name + "\n");
    if (name === item) await new Promise(() => {});
  });
}
await runtime.start();
