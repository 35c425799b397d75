// Takes orders, and runs a workflow for each.

import { currentTrace } from "./tracing.js";
import { DaprWorkflowClient, WorkflowRuntimeStatus } from "@dapr/dapr";
import express from "express";
import { dapr, runtime } from "./checkout.js";

const ENDED = [WorkflowRuntimeStatus.COMPLETED, WorkflowRuntimeStatus.FAILED, WorkflowRuntimeStatus.TERMINATED];

const workflows = new DaprWorkflowClient();
const app = express().use(express.json());

app.post("/orders", async (req, res) => {
  const { item, total } = req.body ?? {};
  if (typeof item !== "string" || item === "" || typeof total !== "number" || total <= 0) {
    return res.status(400).send("An order needs an item and a positive total.");
  }
  // Unlike DaprWorkflowClient, this client uses HTTP, and so continues the request's trace.
  const id = await dapr.workflow.scheduleNewWorkflow("Checkout", { item, total, trace: currentTrace() });
  res.status(202).json({ id });
});

app.get("/orders/:id", async (req, res) => {
  const state = await workflows.getWorkflowState(req.params.id, true);
  if (!state) return res.status(404).send("No order has this ID.");
  res.json({ status: WorkflowRuntimeStatus[state.runtimeStatus], result: JSON.parse(state.serializedOutput || "null") });
});

app.post("/orders/:id/approve", async (req, res) => {
  const state = await workflows.getWorkflowState(req.params.id, false);
  if (!state || ENDED.includes(state.runtimeStatus)) return res.status(404).send("No open order has this ID.");
  await workflows.raiseEvent(req.params.id, "approval", true);
  res.status(202).json({ id: req.params.id });
});

await runtime.start();
app.listen(Number(process.env.APP_PORT), "127.0.0.1");
