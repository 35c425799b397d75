// Starts isolated projects that have the same app IDs.

import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";

const component = (name, type, settings) => ({
  apiVersion: "dapr.io/v1alpha1",
  kind: "Component",
  metadata: { name },
  spec: { type, version: "v1", metadata: Object.entries(settings).map(([name, value]) => ({ name, value })) },
});

/** Starts a project with the apps billing and orders of testdata/outlet.mjs. */
export async function startProject({ home, start, until }, name) {
  const dir = `${home}/testdata/${name}`;
  mkdirSync(`${dir}/resources`, { recursive: true });
  const write = (file, value) => writeFileSync(`${dir}/${file}`, JSON.stringify(value));
  write("resources/statestore.yaml", component("statestore", "state.sqlite", { connectionString: ".dapr/project/state.db", actorStateStore: "true" }));
  write("resources/pubsub.yaml", component("pubsub", "pubsub.jetstream", { natsURL: "local://broker", streamName: "topics", name: "{namespace}" }));
  const app = (appID) => ({ appID, appDirPath: ".", resourcesPaths: ["resources"], command: ["node", "../outlet.mjs", appID] });
  write("dapr.yaml", { version: 1, name, isolated: true, apps: [{ ...app("billing"), appPort: 0, restart: "on-failure" }, app("orders")] });
  const { stop } = await start(/up and running!/, "run", "-f", `${dir}/dapr.yaml`);
  const { namespace } = JSON.parse(readFileSync(`${dir}/.dapr/project.json`, "utf8"));

  /** Runs the command line in the project's directory, and returns its output. */
  const dapr = async (...args) => (await promisify(execFile)("dapr", args, { cwd: dir })).stdout;
  await until("billing subscribes", async () => /sales +billing +1 /.test(await dapr("topics")));
  return { dir, namespace, dapr, stop, view: (link) => `ns/${namespace}/${link}` };
}
