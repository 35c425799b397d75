// The workflow of an order, and its activities. An activity can run twice, so each one is safe to repeat.

import { call, textOf } from "./sidecar.mjs";

const mostWithoutApproval = 10; // items
const approvalSeconds = 3 * 24 * 60 * 60;
const attempts = 30;

// The input is the whole event, so that each step can forward its trace. The output goes to the topic "orders": see config.yaml.
export async function* order(ctx, { data, traceparent }) {
  const order = { count: 1, ...data, traceparent };
  if (!order.item || !Number.isInteger(order.count) || order.count < 1) throw new Error("an order needs an item, and a count of 1 or more");
  yield* retried(ctx, reserve, order);
  try {
    if (order.count > mostWithoutApproval) yield* approval(ctx);
    const { declined, total } = yield* retried(ctx, charge, order);
    if (declined) throw new Error(declined);
    return { item: order.item, count: order.count, total };
  } catch (err) {
    yield* retried(ctx, release, order); // the compensation
    throw err;
  }
}

async function* approval(ctx) {
  ctx.setCustomStatus("needs the event approval");
  const answer = ctx.waitForExternalEvent("approval");
  const first = yield ctx.whenAny([answer, ctx.createTimer(approvalSeconds)]);
  ctx.setCustomStatus("");
  if (first !== answer) throw new Error("the approval has expired");
  if (answer.getResult() !== true) throw new Error("the order was rejected");
}

async function* retried(ctx, activity, input) {
  for (let attempt = 1; ; attempt++) {
    try {
      return yield ctx.callActivity(activity, input);
    } catch (err) {
      if (attempt === attempts) throw err;
    }
    yield ctx.createTimer(Math.min(attempt, 5)); // seconds
  }
}

export async function reserve(_, { id, item, count, traceparent }) {
  await textOf(await call("POST", "state/statestore", traceparent, [{ key: `reserved-${id}`, value: { item, count } }]));
  console.log(`Order ${id}: reserved ${count} x ${item}`);
}

export async function release(_, { id, item, count, traceparent }) {
  await textOf(await call("DELETE", `state/statestore/reserved-${id}`, traceparent));
  console.log(`Order ${id}: released ${count} x ${item}`);
}

// A declined payment is a result. Any other error is thrown, so that the workflow tries again.
export async function charge(_, { traceparent, ...order }) {
  const answer = await call("POST", "invoke/payment/method/charges", traceparent, order);
  return answer.status === 402 ? { declined: await answer.json() } : JSON.parse(await textOf(answer));
}
