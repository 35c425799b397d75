// The workflow of peers.mjs for Temporal, whose worker loads workflows from a file of their own.
import { proxyActivities } from "@temporalio/workflow";

const { step } = proxyActivities({ startToCloseTimeout: "1 minute" });

/**
 * @param {number} n
 * @param {number} steps
 */
export async function chain(n, steps) {
  for (let i = 0; i < steps; i++) n = await step(n);
  return n;
}
