// useDapr gives a test file its own environment, and resets it before each test. Fields are those of the test API.
// Written by "dapr test init node", and yours to change.
// @ts-check

import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { relative } from "node:path";
import { after, afterEach, beforeEach } from "node:test";
import { fileURLToPath } from "node:url";

/** More flags for "dapr test up", which starts the environment unless "dapr test" runs the tests. @type {string[]} */
const upFlags = [];
/** How long a helper waits for the apps. */
const timeout = process.env.DAPR_TEST_TIMEOUT || "30s";
const outer = { ...process.env };

/** @typedef {Record<string, unknown>} Fields */

/** A test environment. */
export class Dapr {
  /** Its variables. @type {NodeJS.ProcessEnv} */
  env = outer;

  /** Advances the clock, such as by "3d", and waits for all that becomes due. @type {(by: string, fields?: Fields) => Promise<unknown>} */
  advance = (by, fields) => this.api("POST", "/advance", { by, timeout, ...fields });
  /** Waits until the apps are idle. @type {(fields?: Fields) => Promise<unknown>} */
  quiet = (fields) => this.api("POST", "/quiet", { timeout, ...fields });
  /** Removes all data, faults and answers of mocks. @type {(fields?: Fields) => Promise<unknown>} */
  reset = (fields) => this.api("POST", "/reset", { timeout, keepStartupJobs: true, ...fields });
  /** Injects a fault. @type {(kind: "error" | "delay" | "duplicate", fields: Fields) => Promise<unknown>} */
  fault = (kind, fields) => this.api("POST", "/faults", { kind, ...fields });
  /** Sets an answer of a mock. @type {(mock: string, fields?: Fields) => Promise<unknown>} */
  mock = (mock, fields) => this.api("POST", "/mocks", { mock, ...fields });
  /** Returns the requests that a mock has received. @type {(mock: string) => Promise<any[]>} */
  received = (mock) => this.#records("/received", { mock });
  /** Returns the published events. @type {(filters?: {app?: string, pubsub?: string, topic?: string}) => Promise<any[]>} */
  events = (filters) => this.#records("/events", filters);
  /** Returns the calls between apps. @type {(filters?: {from?: string, to?: string}) => Promise<any[]>} */
  calls = (filters) => this.#records("/calls", filters);
  /** Calls a method of an app: a POST if there is data, and else a GET. @type {(app: string, method: string, data?: unknown) => Promise<any>} */
  invoke = (app, method, data) => this.request(`/v1.0/invoke/${app}/method/${method}`, { data });

  /** Calls the sidecar of an app, or the test's own. @param {string} path @param {{app?: string, data?: unknown}} options */
  async request(path, { app, data } = {}) {
    const url = app ? this.env["DAPR_TEST_HTTP_" + app.toUpperCase().replace(/[^A-Z0-9]/g, "_")] : `http://127.0.0.1:${this.env.DAPR_HTTP_PORT}`;
    if (!url) throw new Error(`the environment has no app ${app}`);
    const token = this.env.DAPR_API_TOKEN ?? process.env.DAPR_API_TOKEN;
    return send(data === undefined ? "GET" : "POST", url + path, data, token ? { "dapr-api-token": token } : {});
  }

  /** Calls any route of the test API. @param {string} verb @param {string} path @param {Fields} [fields] */
  api(verb, path, fields) {
    return send(verb, this.env.DAPR_TEST_URL + path, fields, { Authorization: `Bearer ${this.env.DAPR_TEST_TOKEN}` });
  }

  /** @param {string} path @param {Record<string, string>} [filters] */
  async #records(path, filters) {
    const { items, dropped } = await this.api("GET", `${path}?${new URLSearchParams(filters)}`);
    if (dropped) throw new Error(`${path} has dropped ${dropped} records: read the others with api()`);
    return items;
  }
}

/**
 * Returns the answer: decoded if it is JSON, and else as text.
 * @param {string} method @param {string} url @param {unknown} data @param {Record<string, string>} headers
 * @returns {Promise<any>}
 */
async function send(method, url, data, headers) {
  const answer = await fetch(url, { method, body: JSON.stringify(data), headers: { "Content-Type": "application/json", ...headers } });
  const text = await answer.text();
  const value = text && answer.headers.get("Content-Type")?.includes("json") ? JSON.parse(text) : text;
  if (!answer.ok) throw new Error(`${method} ${url}: ${answer.status} ${(headers.Authorization && value.error) || text}`);
  return value;
}

/** Returns the variables of a new environment. @param {string[]} mock @returns {Promise<NodeJS.ProcessEnv>} */
async function start(mock) {
  const name = relative(fileURLToPath(new URL(".", import.meta.url)), process.argv[1] ?? "").replaceAll("\\", "/");
  const fields = { name, mock, pid: process.pid };
  if (outer.DAPR_TEST_URL) return new Dapr().api("POST", "/environments?reuse=true&printsReport=true", fields);
  const folders = new URL(import.meta.url).pathname.split("/").map((_, i) => new URL("./" + "../".repeat(i), import.meta.url));
  const project = folders.find((folder) => ["dapr.yaml", "dapr.yml"].some((file) => existsSync(new URL(file, folder))));
  const flags = [...(project ? ["-f", "."] : []), ...mock.map((one) => `--mock=${one}`), ...upFlags];
  const up = spawnSync("dapr", ["test", "up", ...flags], { cwd: project ?? folders[0], env: outer, encoding: "utf8" });
  if (up.status !== 0) throw new Error(`dapr test up: ${up.error ?? up.stderr}`);
  process.stderr.write(up.stderr);
  return JSON.parse(up.stdout);
}

/**
 * Call it once in a test file. A failed test ends the environment to show its report, so the next gets a new one.
 * @param {{mock?: string[], keepJobs?: string[]}} options the names to mock, and more jobs that a reset keeps
 */
export function useDapr({ mock = [], keepJobs = [] } = {}) {
  const dapr = new Dapr();
  let running = false;
  let failed = false;
  /** The test that runs. Node also calls the hooks for its subtests. @type {unknown} */
  let current;
  beforeEach(async (t) => {
    if (current) return;
    current = t;
    failed = false;
    if (!running) dapr.env = await start(mock);
    running = true;
    for (const [name, value] of Object.entries(dapr.env)) { // for SDKs
      if (value) process.env[name] = value;
      else delete process.env[name];
    }
    await dapr.reset({ keepJobs });
  });
  afterEach(async (t) => {
    failed ||= "error" in t && Boolean(t.error);
    if (t !== current) return;
    current = undefined;
    if (!running || !failed) return;
    running = false;
    console.error((await dapr.api("DELETE", "/environment").catch((error) => ({ report: error.message }))).report);
  });
  after(async () => {
    const report = running && (await dapr.api("DELETE", "/environment", { passed: true })).report;
    if (report) console.error(report); // such as a fault that was never used
  });
  return dapr;
}
