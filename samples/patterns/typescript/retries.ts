// Retries with backoff: the sidecar repeats the activity, as activityRetries in config.yaml says.

import type { WorkflowActivityContext, WorkflowContext } from "@dapr/dapr";

export function send(ctx: WorkflowActivityContext, address: string): string {
  console.log("sent", address, "with the idempotency key", `${ctx.getWorkflowInstanceId()}/send/${address}`);
  return `sent to ${address}`;
}

export async function* deliver(ctx: WorkflowContext, address: string): AsyncGenerator<unknown, string> {
  return yield ctx.callActivity(send, address);
}
