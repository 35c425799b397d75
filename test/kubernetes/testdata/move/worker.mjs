// The worker of the checkout sample's shop. It logs each activity, and adds the waits that an order lacks.

import { WorkflowRuntime } from "@dapr/dapr";
import { charge, order, release, reserve } from "./order.mjs";

async function* parent(ctx, input) {
  return yield ctx.callChildWorkflow(order, input, input.data.id);
}

async function* preorder(ctx, input) {
  yield ctx.createTimer(90); // seconds
  return yield* order(ctx, input);
}

const worker = new WorkflowRuntime();
for (const workflow of [order, parent, preorder]) worker.registerWorkflow(workflow);
for (const activity of [reserve, release, charge]) {
  worker.registerActivityWithName(activity.name, async (ctx, input) => {
    if (activity === charge && process.argv.includes("--pilot")) throw new Error("the pilot takes no payments");
    const result = await activity(ctx, input);
    console.log(`Completed ${activity.name} of ${input.id}.`);
    return result;
  });
}
await worker.start();
