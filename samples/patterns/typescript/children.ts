// Child workflows: runs the saga for each order, and returns the IDs of the orders that failed.

import type { WorkflowContext } from "@dapr/dapr";
import { order } from "./saga.js";

export async function* batch(ctx: WorkflowContext, ids: string[]): AsyncGenerator<unknown, string[]> {
  const failed = [];
  for (const id of ids) {
    try {
      yield ctx.callChildWorkflow(order, id, `${ctx.getWorkflowInstanceId()}-${id}`);
    } catch {
      failed.push(id);
    }
  }
  return failed;
}
