// The workflow of an order, and its activities.

import { DaprClient, HttpMethod, LogLevel, WorkflowRuntime } from "@dapr/dapr";

/** @import { WorkflowActivityContext, WorkflowContext } from "@dapr/dapr" */
/** @typedef {{ id: string, item: string, total: number }} Order */
/** @typedef {{ orderId: string, item: string, total: number }} Sale */

const APPROVAL_LIMIT = 1000;
const THREE_DAYS = 3 * 24 * 3600;

export const dapr = new DaprClient({ logger: { level: LogLevel.Warn } });

/**
 * A workflow's code is replayed after each step, so all I/O belongs in activities.
 * @param {WorkflowContext} ctx
 * @param {Order} order
 * @returns {AsyncGenerator<unknown, string>}
 */
async function* checkout(ctx, { id: orderId, item, total }) {
  if (total > APPROVAL_LIMIT) {
    ctx.logger.info(`Order ${orderId} needs an approval`); // silent during a replay
    ctx.setCustomStatus("waits for the event approval"); // The SDK does not record the name.
    const approval = ctx.waitForExternalEvent("approval");
    const first = yield ctx.whenAny([approval, ctx.createTimer(THREE_DAYS)]);
    ctx.setCustomStatus("");
    if (first !== approval) return "expired";
  }

  const sale = { orderId, item, total };
  yield ctx.callActivity("Charge", sale);
  yield ctx.callActivity("Announce", sale);
  return "paid";
}

/**
 * An activity can run twice, so the order's ID is the key of its charge. config.yaml sets the retries.
 * @param {WorkflowActivityContext} ctx
 * @param {Sale} sale
 */
async function charge(ctx, sale) {
  await dapr.invoker.invoke("billing", `charges/${sale.orderId}`, HttpMethod.PUT, sale);
}

/**
 * @param {WorkflowActivityContext} ctx
 * @param {Sale} sale
 */
async function announce(ctx, sale) {
  const { error } = await dapr.pubsub.publish("pubsub", "sales", sale);
  if (error) throw error; // The SDK does not throw it.
}

// The SDK logs several lines for each step of a workflow, and has no setting for that.
const { info } = console;
console.info = (...args) => /\[Workflow, (TaskHub|OrchestrationExecutor)/.test(args[0]) || info(...args);

export const runtime = new WorkflowRuntime()
  .registerWorkflowWithName("Checkout", checkout)
  .registerActivityWithName("Charge", charge)
  .registerActivityWithName("Announce", announce);
