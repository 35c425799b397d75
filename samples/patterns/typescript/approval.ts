// Approval with a deadline: waits up to three days for the event "decision", such as {"approved": true}.

import type { WorkflowActivityContext, WorkflowContext } from "@dapr/dapr";

export function notify(ctx: WorkflowActivityContext, request: string): void {
  console.log("please review", request, "in the instance", ctx.getWorkflowInstanceId());
}

export async function* review(ctx: WorkflowContext, request: string): AsyncGenerator<unknown, string> {
  yield ctx.callActivity(notify, request);
  const decision = ctx.waitForExternalEvent("decision");
  const winner = yield ctx.whenAny([decision, ctx.createTimer(3 * 24 * 3600)]);
  if (winner !== decision) return "expired";
  return decision.getResult().approved === true ? "approved" : "rejected";
}
