// Saga: if a step of an order fails, compensates that step and the earlier ones in reverse order.

import type { WorkflowActivityContext, WorkflowContext } from "@dapr/dapr";

type Step = (ctx: WorkflowActivityContext, id: string) => void;

const reserve: Step = (_, id) => console.log("reserved", id);
const release: Step = (_, id) => console.log("released", id);
const charge: Step = (_, id) => console.log("charged", id);
const refund: Step = (_, id) => console.log("refunded", id);
const ship: Step = (_, id) => console.log("shipped", id);
const recall: Step = (_, id) => console.log("recalled", id);

export const steps = [[reserve, release], [charge, refund], [ship, recall]];

export async function* order(ctx: WorkflowContext, id: string): AsyncGenerator<unknown, string> {
  const compensations = [];
  try {
    for (const [step, compensation] of steps) {
      compensations.push(compensation);
      yield ctx.callActivity(step, id);
    }
  } catch (error) {
    for (const compensation of compensations.reverse()) {
      yield ctx.callActivity(compensation, id);
    }
    throw error;
  }
  return "shipped";
}
