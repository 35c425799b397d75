// Registers the workflows and activities of all patterns, and runs them until the process is stopped.

import { WorkflowRuntime } from "@dapr/dapr";
import { notify, review } from "./approval.js";
import { batch } from "./children.js";
import { index, reindex } from "./debounce.js";
import { deploy, install, verify } from "./deployment.js";
import { buy, cart } from "./entity.js";
import { price, quote } from "./fanout.js";
import { check, watch } from "./monitor.js";
import { deliver, send } from "./retries.js";
import { order, steps } from "./saga.js";

const runtime = new WorkflowRuntime();
runtime.registerWorkflow(deliver).registerActivity(send);
runtime.registerWorkflow(quote).registerActivity(price);
runtime.registerWorkflow(batch);
runtime.registerWorkflow(review).registerActivity(notify);
runtime.registerWorkflow(order);
for (const activity of steps.flat()) runtime.registerActivity(activity);
runtime.registerWorkflow(watch).registerActivity(check);
runtime.registerWorkflow(cart).registerActivity(buy);
runtime.registerWorkflow(reindex).registerActivity(index);
runtime.registerWorkflow(deploy).registerActivity(install).registerActivity(verify);
await runtime.start();
