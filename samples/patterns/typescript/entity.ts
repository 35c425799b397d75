// A workflow for each entity: a user's cart takes the event "command", such as {"add": "hat"} or {"checkout": true}.

import type { WorkflowActivityContext, WorkflowContext } from "@dapr/dapr";

export function buy(ctx: WorkflowActivityContext, items: string[]): void {
  console.log("bought", items, "for", ctx.getWorkflowInstanceId());
}

export async function* cart(ctx: WorkflowContext, items: string[] = []): AsyncGenerator<unknown, void> {
  const command: { add?: string } = yield ctx.waitForExternalEvent("command");
  if (command.add !== undefined) ctx.continueAsNew([...items, command.add], true);
  else yield ctx.callActivity(buy, items);
}
