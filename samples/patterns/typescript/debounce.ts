// Debouncing: indexes the last version of a document, once the event "changed" has not arrived for five minutes.

import type { WorkflowActivityContext, WorkflowContext } from "@dapr/dapr";

export function index(ctx: WorkflowActivityContext, version: number): void {
  console.log("indexed the version", version, "of", ctx.getWorkflowInstanceId());
}

export async function* reindex(ctx: WorkflowContext): AsyncGenerator<unknown, void> {
  let version: number = yield ctx.waitForExternalEvent("changed");
  for (;;) {
    const change = ctx.waitForExternalEvent("changed");
    if ((yield ctx.whenAny([change, ctx.createTimer(300)])) !== change) break;
    version = change.getResult();
  }
  yield ctx.callActivity(index, version);
}
