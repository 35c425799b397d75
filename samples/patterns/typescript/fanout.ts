// Fan-out and fan-in: looks up the prices of all items in parallel, and adds them.

import type { WorkflowActivityContext, WorkflowContext } from "@dapr/dapr";

const catalog = new Map(Object.entries({ hat: 15, scarf: 20, coat: 120 }));

export function price(_: WorkflowActivityContext, item: string): number {
  const amount = catalog.get(item);
  if (amount === undefined) throw new Error(`unknown item: ${item}`);
  return amount;
}

export async function* quote(ctx: WorkflowContext, items: string[]): AsyncGenerator<unknown, number> {
  if (items.length === 0) return 0; // whenAll([]) never completes
  const prices: number[] = yield ctx.whenAll(items.map((item) => ctx.callActivity(price, item)));
  return prices.reduce((sum, amount) => sum + amount);
}
