// The app of the comparison in peers.go: a workflow of steps in a row, for one engine, and its callers.
//
//   node peers.mjs ENGINE STEPS PORT ARGUMENTS...
//
// GET /?callers=32&ms=1000 runs workflows for that time, and answers with their number.
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import http2 from "node:http2";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";

const [engine, steps, port, ...args] = process.argv.slice(2);
const step = async (n) => n + 1;

// Some SDKs log every step.
console.log = console.info = () => {};

// Restate's SDK needs this function of Node 22.
Promise.withResolvers ??= () => {
  const all = {};
  all.promise = new Promise((resolve, reject) => Object.assign(all, { resolve, reject }));
  return all;
};

// node:http costs a caller much less than fetch.
async function post(url, body) {
  const request = http.request(url, { method: "POST", headers: { "content-type": "application/json" } });
  const [response] = await once(request.end(JSON.stringify(body)), "response");
  const answer = await text(response);
  if (response.statusCode >= 300) throw new Error(`${url}: ${response.statusCode} ${answer}`);
  return JSON.parse(answer);
}

// Each engine returns a function that runs one workflow, and returns its result.
const engines = {
  async dapr(address) {
    const { DaprWorkflowClient, WorkflowRuntime } = await import("@dapr/dapr");
    const [daprHost, daprPort] = address.split(":");
    await new WorkflowRuntime({ daprHost, daprPort })
      .registerActivityWithName("step", (_, n) => step(n))
      .registerWorkflowWithName("chain", async function* (ctx, n) {
        for (let i = 0; i < steps; i++) n = yield ctx.callActivity("step", n);
        return n;
      })
      .start();
    const client = new DaprWorkflowClient({ daprHost, daprPort });
    return async (n) => {
      const id = await client.scheduleNewWorkflow("chain", n, randomUUID());
      return JSON.parse((await client.waitForWorkflowCompletion(id, true, 60)).serializedOutput);
    };
  },

  async restate(ingress, admin) {
    const restate = await import("@restatedev/restate-sdk");
    const run = async (ctx, n) => {
      for (let i = 0; i < steps; i++) n = await ctx.run("step", () => step(n));
      return n;
    };
    const services = [restate.workflow({ name: "chain", handlers: { run } })];
    const server = http2.createServer(restate.createEndpointHandler({ services })).listen(0, "127.0.0.1");
    await once(server, "listening");
    await post(`http://${admin}/deployments`, { uri: `http://127.0.0.1:${server.address().port}` });
    return (n) => post(`http://${ingress}/chain/${randomUUID()}/run`, n);
  },

  async temporal(address) {
    const { Client, Connection } = await import("@temporalio/client");
    const { DefaultLogger, NativeConnection, Runtime, Worker } = await import("@temporalio/worker");
    Runtime.install({ logger: new DefaultLogger("ERROR"), shutdownSignals: [] });
    const taskQueue = "bench";
    const worker = await Worker.create({
      connection: await NativeConnection.connect({ address }),
      taskQueue,
      workflowsPath: fileURLToPath(new URL("peers-temporal.mjs", import.meta.url)),
      activities: { step },
    });
    worker.run();
    const client = new Client({ connection: await Connection.connect({ address }) });
    return (n) => client.workflow.execute("chain", { taskQueue, workflowId: randomUUID(), args: [n, Number(steps)] });
  },

  async dbos(systemDatabaseUrl) {
    const { DBOS } = await import("@dbos-inc/dbos-sdk");
    const run = async (n) => {
      for (let i = 0; i < steps; i++) n = await DBOS.runStep(() => step(n), { name: "step" });
      return n;
    };
    const chain = DBOS.registerWorkflow(run, { name: "chain" });
    DBOS.setConfig({ name: "bench", systemDatabaseUrl, enableOTLP: false, runAdminServer: false, logLevel: "error" });
    await DBOS.launch();
    return chain;
  },
};

const workflow = await engines[engine](...args);

http
  .createServer(async (request, response) => {
    const query = new URL(request.url, "http://localhost").searchParams;
    const end = performance.now() + Number(query.get("ms"));
    let completed = 0;
    const caller = async () => {
      do {
        const result = await workflow(1);
        if (result !== 1 + Number(steps)) throw new Error(`the workflow has returned ${result}`);
        completed++;
      } while (performance.now() < end);
    };
    try {
      await Promise.all(Array.from({ length: Number(query.get("callers")) }, caller));
      response.end(String(completed));
    } catch (error) {
      response.writeHead(500).end(String(error));
    }
  })
  .listen(port, "127.0.0.1");
