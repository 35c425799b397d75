// A workflow of four steps for the demo. With HANG_IN, that step never ends, so that the demo can kill the app in it.

import { WorkflowRuntime } from "@dapr/dapr";

async function* delivery(ctx) {
  for (const name of ["reserve", "charge", "pack", "ship"]) yield ctx.callActivity(name);
  return "delivered";
}

const worker = new WorkflowRuntime().registerWorkflow(delivery);
for (const name of ["reserve", "charge", "pack", "ship"]) {
  worker.registerActivityWithName(name, async () => {
    console.log(`step ${name} runs in process ${process.pid}`);
    if (name === process.env.HANG_IN) await new Promise(() => {});
  });
}
await worker.start();
