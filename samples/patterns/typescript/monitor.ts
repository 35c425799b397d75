// Monitor: checks every ten minutes whether a key has a value in the state store, up to a number of checks.

import { DaprClient, type WorkflowActivityContext, type WorkflowContext } from "@dapr/dapr";

interface Watch {
  key: string;
  checks: number;
}

const client = new DaprClient();

export async function check(_: WorkflowActivityContext, key: string): Promise<boolean> {
  return (await client.state.get("statestore", key)) !== "";
}

export async function* watch(ctx: WorkflowContext, state: Watch): AsyncGenerator<unknown, string | void> {
  if (yield ctx.callActivity(check, state.key)) return "found";
  if (state.checks <= 1) return "missing";
  yield ctx.createTimer(600);
  ctx.continueAsNew({ ...state, checks: state.checks - 1 }, true);
}
