// One at a time: installs a release, and verifies it ten minutes later. config.yaml allows one for each environment.

import type { WorkflowActivityContext, WorkflowContext } from "@dapr/dapr";

type Release = { environment: string; version: string };

export function install(_: WorkflowActivityContext, release: Release): void {
  console.log("installed", release.version, "in", release.environment);
}

export function verify(_: WorkflowActivityContext, release: Release): void {
  console.log("verified", release.version, "in", release.environment);
}

export async function* deploy(ctx: WorkflowContext, release: Release): AsyncGenerator<unknown, void> {
  yield ctx.callActivity(install, release);
  yield ctx.createTimer(600);
  yield ctx.callActivity(verify, release);
}
