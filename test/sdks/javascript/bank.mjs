// The patterns of the guide. The arguments name the activities, which call BANK. See bank_test.go.
import { createRequire } from "node:module";

/** @typedef {import("../../docs/node_modules/@dapr/dapr/index.js").WorkflowContext} Context */

// The test chooses the version of the SDK.
const { WorkflowRuntime } = createRequire(process.env.SDK_PROJECT)("@dapr/dapr");

const pauseSeconds = 0.01;

/** @param {Context} ctx @param {string} name */
const step = (ctx, name, item = "x") => ctx.callActivity(name, `${ctx.getWorkflowInstanceId()}/${name}/${item}`);

/** @param {Context} ctx @param {string} name @param {string} item */
const child = (ctx, name, item) => ctx.callChildWorkflow(name, item, `${ctx.getWorkflowInstanceId()}-${item}`);

/** @type {Record<string, (ctx: Context, input: string) => AsyncGenerator>} */
const workflows = {
  async *deliver(ctx) {
    yield step(ctx, "send");
  },
  async *quote(ctx) {
    yield ctx.whenAll(["a", "b", "c"].map((item) => step(ctx, "price", item)));
  },
  async *batch(ctx) {
    for (const item of ["a", "b"]) {
      try {
        yield child(ctx, "order", item);
      } catch {
        continue;
      }
    }
  },
  async *rollout(ctx) {
    yield ctx.whenAll(["a", "b"].map((item) => child(ctx, "deploy", item)));
  },
  async *review(ctx) {
    yield step(ctx, "notify");
    const decision = ctx.waitForExternalEvent("event");
    if ((yield ctx.whenAny([decision, ctx.createTimer(24 * 3600)])) === decision) yield step(ctx, "charge");
  },
  async *order(ctx) {
    const compensations = [];
    try {
      for (const [name, compensation] of [["reserve", "release"], ["charge", "refund"], ["ship", "recall"]]) {
        compensations.push(compensation);
        yield step(ctx, name);
      }
    } catch (error) {
      for (const compensation of compensations.reverse()) yield step(ctx, compensation);
      throw error;
    }
  },
  async *settle(ctx) {
    step(ctx, "notify");
    const price = step(ctx, "price");
    yield ctx.waitForExternalEvent("event");
    yield step(ctx, "charge");
    yield price;
  },
  async *hurry(ctx) {
    const charge = step(ctx, "charge");
    if ((yield ctx.whenAny([charge, ctx.waitForExternalEvent("event")])) === charge) {
      charge.getResult();
      return;
    }
    yield step(ctx, "release");
    yield step(ctx, "notify");
  },
  async *watch(ctx, state) {
    yield step(ctx, "check", state);
    if (state === "last") return;
    yield ctx.createTimer(pauseSeconds);
    ctx.continueAsNew("last", true);
  },
  async *cart(ctx, item) {
    const command = yield ctx.waitForExternalEvent("event");
    if (command === "checkout") yield step(ctx, "buy", item);
    else ctx.continueAsNew(command, true);
  },
  async *reindex(ctx) {
    let version = yield ctx.waitForExternalEvent("event");
    for (;;) {
      const change = ctx.waitForExternalEvent("event");
      if ((yield ctx.whenAny([change, ctx.createTimer(pauseSeconds)])) !== change) break;
      version = change.getResult();
    }
    yield step(ctx, "index", version);
  },
  async *deploy(ctx) {
    yield step(ctx, "install");
    yield ctx.createTimer(pauseSeconds);
    yield step(ctx, "verify");
  },
};

class BankError extends Error {}

/** @param {unknown} _ @param {string} key */
async function callBank(_, key) {
  const response = await fetch(process.env.BANK + key);
  const text = await response.text();
  if (!response.ok) throw new BankError(text);
  return text;
}

const runtime = new WorkflowRuntime();
for (const [name, workflow] of Object.entries(workflows)) runtime.registerWorkflowWithName(name, workflow);
for (const name of process.argv.slice(2)) runtime.registerActivityWithName(name, callBank);
await runtime.start();
