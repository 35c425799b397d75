// A worker whose workflow runs the activities in its arguments, and then waits. See check_test.go.
import { appendFileSync } from "node:fs";
import { createRequire } from "node:module";

// The test chooses the version of the SDK.
const { WorkflowRuntime } = createRequire(process.env.SDK_PROJECT)("@dapr/dapr");

// The SDK 3.18 has no patches, so changed code gets a new name.
const steps = process.argv.slice(2);
const workflow = (names) =>
  async function* (ctx, item) {
    for (const name of names) yield ctx.callActivity(name.replace("?", ""), item);
    yield ctx.waitForExternalEvent("approval");
  };

// Repeats an activity that times out, and catches the failure of another. See timeout_test.go. The SDK 3.18 has no retry policies.
async function* persist(ctx) {
  for (let result; ; ) {
    try {
      result ??= yield ctx.callActivity("late");
      yield ctx.callActivity("stuck", "stuck");
    } catch (e) {
      if (result) return `${result} ${e.details.errorType}`;
    }
  }
}

let endFirstRun;
async function late() {
  if (!endFirstRun) return new Promise((resolve) => (endFirstRun = () => resolve("late")));
  endFirstRun();
  return "retried";
}

const runtime = new WorkflowRuntime()
  .registerWorkflowWithName("persist", persist)
  .registerActivityWithName("late", late)
  .registerWorkflowWithName("order", workflow(steps.filter((step) => !step.startsWith("?"))))
  .registerWorkflowWithName("order2", workflow(steps));
for (const name of [...steps.map((step) => step.replace("?", "")), "stuck"]) {
  runtime.registerActivityWithName(name, async (_, item) => {
    appendFileSync(process.env.RAN, name + "\n");
    if (name === item) await new Promise(() => {});
  });
}
await runtime.start();
