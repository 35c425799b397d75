// A document service creates an index, a collection, a file, a job and a reminder at each start, and fills its stores.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";

const base64 = (text) => Buffer.from(text).toString("base64");
const numbered = (count, make) => Array.from({ length: count }, (_, i) => make(String(i).padStart(3, "0"), i));

export default async ({ page, home, open, follow, check, dapr, start, until, hostile, hostileShown }) => {
  const server = createServer((req, res) => res.end(req.url === "/dapr/config" ? '{"entities": ["Shelf"]}' : "[]")).listen(0, "127.0.0.1").unref();
  await once(server, "listening");
  const runFile = `${home}/testdata/library.yaml`;
  writeFileSync(runFile, JSON.stringify({ version: 1, apps: [{ appID: "library", appDirPath: ".", appPort: server.address().port }] }));
  const { stop } = await start(/up and running!/, "run", "-f", runFile);
  const { httpPort } = JSON.parse(await dapr("list", "-o", "json")).find((app) => app.appId === "library");
  const send = async (path, body, want = 200) => {
    const answer = await fetch(`http://127.0.0.1:${httpPort}/${path}`, { method: "POST", body: typeof body === "string" ? body : JSON.stringify(body) });
    const text = await answer.text();
    assert.equal(answer.ok ? 200 : answer.status, want, `${path}: ${text}`);
    assert.doesNotMatch(text, /"failedItems":\s*\[\s*\{/);
  };
  const [index, collection] = ["v1.0-alpha1/search/searchstore/indexes/articles", "v1.0-alpha1/vector/vectorstore/collections/chunks"];
  const upload = (name, content, want) => send(`v1.0-alpha1/binarystore/binarystore/${name.split("/").map(encodeURIComponent).join("/")}`, content, want);
  const rows = page.locator("tbody tr");
  const ids = () => page.locator("tbody th").allInnerTexts();
  const shows = (text) => page.getByText(text).first().waitFor();
  const loaded = () => page.waitForFunction(() => !document.querySelector("[aria-busy]"));
  const click = (role, name) => follow(page.getByRole(role, { name, exact: true }).first()).then(loaded);
  const submit = async (button, fields) => {
    for (const [label, value] of Object.entries(fields)) await page.getByLabel(label, { exact: true }).fill(value);
    await click("button", button);
  };
  const allPages = async () => {
    const all = await ids();
    while (await page.getByRole("link", { name: "Next page" }).count()) {
      await click("link", "Next page");
      all.push(...(await ids()));
    }
    return all;
  };

  await open("stores");
  for (const text of ["This search store has no indexes", "This vector store has no collections", "This binary store has no files"]) await shows(text);
  if (process.env.SHOTS) await check("stores-empty");

  await until("the actor type is hosted", () => dapr("actor", "list", "Shelf").then(() => true, () => false));
  for (const status of [200, 409, 409, 409, 409, 409]) {
    await send(index, { metadata: { filterableAttributes: "tenant" } }, status);
    await send(collection, { dimensions: 3 }, status);
    await upload("logo.svg", "<svg/>", status);
    await send("v1.0/jobs/reindex", { dueTime: "1h" }, status);
    await send("v1.0/actors/Shelf/1/reminders/dust", { dueTime: "1h", overwrite: false }, status);
  }
  await open("index?app=library&store=searchstore&id=articles");
  await shows("This index has no documents");
  await open("collection?app=library&store=vectorstore&id=chunks");
  await shows("This collection has no records");

  const document = (id, content) => ({ id, content: base64(JSON.stringify(content)), metadata: { source: "import" } });
  const documents = numbered(60, (n, i) => document(`faq-${n}`, { title: `Question ${i}`, body: { text: "How long does shipping take to my country?" }, tenant: i % 2 ? "acme" : "globex" }));
  documents.push(
    document(hostile, { title: `A refund for ${hostile} <em>now</em>`, tenant: "acme" }),
    document("terms", { title: "Terms of sale", body: { text: `${"The seller delivers. ".repeat(15_000)}Ask for a refund within 30 days. ${"The buyer pays. ".repeat(100)}` }, tenant: "globex" }),
  );
  await send(`${index}/documents`, { documents });
  const records = numbered(60, (n, i) => ({ id: `chunk-${n}`, values: [Math.cos(i / 40), Math.sin(i / 40), 0], metadata: { tenant: i % 2 ? "acme" : "globex" }, payload: base64(`Paragraph ${i}`) }));
  records.push({ id: hostile, values: [0, 0, 1], metadata: { [hostile]: hostile }, payload: base64(hostile) });
  await send(`${collection}/vectors`, { records });
  const scans = numbered(55, (n) => `scans/${n}.png`);
  for (const name of scans) await upload(name, name);
  const [invoice, markup] = ["invoices/Invoice #12 [final] <img src=x data-injected>.html", "<script>document.title = 'ran'</script>".repeat(50_000)];
  await upload(invoice, markup);

  // What already exists at a start is no failure. A rejected query is one, which shows that the others would appear.
  await send(`${index}/query`, { query: { filter: { a: { $nope: 1 } } } }, 400);
  await open("traces?app=library&errors=1");
  await until("the failed query has a trace", async () => (await rows.count()) > 0);
  assert.deepEqual((await ids()).map((title) => title.split("\n")[0]), ["POST search/searchstore/indexes/articles/query"]);
  await open("");
  for (const store of ["searchstore", "vectorstore", "binarystore"]) await page.locator(".tag", { hasText: `library to ${store}` }).waitFor();
  assert.deepEqual(await page.locator(".tag.failed").allTextContents(), []);
  await shows("Nothing needs attention");
  assert.doesNotMatch(await dapr("doctor").catch((error) => error.stdout), /failing|already exists/i);
  if (process.env.SHOTS) await check("overview-stores");
  await follow(page.locator(".node", { hasText: "Search store" }));
  await page.getByRole("heading", { name: "searchstore", exact: true }).waitFor();

  await click("link", "Stores");
  await page.getByRole("row", { name: /^articles 62 .*filterableAttributes tenant/ }).waitFor();
  await page.getByRole("row", { name: /^chunks 61 3 cosine/ }).waitFor();
  await check("stores");

  await click("link", "articles");
  if (process.env.SHOTS) await check("index");
  assert.deepEqual((await allPages()).sort(), documents.map(({ id }) => (id === hostile ? hostileShown : id)).sort());
  await submit("Search", { Text: "refund" });
  await shows("2 matching documents");
  assert.deepEqual(await page.locator("mark").allInnerTexts(), ["refund", "refund"]);
  await page.locator(".excerpt", { hasText: `title A refund for ${hostileShown} <em>now</em>` }).waitFor();
  await page.locator(".excerpt", { hasText: /^body.text ….* Ask for a refund within .*…$/ }).waitFor();
  assert.ok(Number(await rows.first().locator(".num").innerText()) > 0);
  await check("index-search");
  await click("link", "terms");
  await shows("Content, 309 KiB, of which the first 256 KiB are shown");
  await shows('"source"');
  if (process.env.SHOTS) await check("document");
  await click("link", "articles");
  await submit("Search", { Text: "shipping", "Filter (JSON)": '{"tenant": "acme"}' });
  assert.deepEqual((await allPages()).sort(), documents.filter((_, i) => i < 60 && i % 2).map(({ id }) => id));
  assert.equal(await page.locator("mark").count(), 10, "the last page has highlights too");
  for (const [filter, message] of [["{tenant}", "Invalid filter"], ["null", "Invalid filter"], ['{"a": {"$nope": 1}}', "The sidecar rejected the request"], ['{"tenant": "x"}', "No documents match"]]) {
    await submit("Search", { "Filter (JSON)": filter });
    await shows(message);
    assert.equal(await rows.count(), 0, filter);
  }

  await open("collection?app=library&store=vectorstore&id=chunks");
  assert.equal(new Set(await allPages()).size, records.length);
  await submit("Find neighbors", { "Or near the vector": "[0, 0, 2]" });
  assert.match(await rows.first().innerText(), /data-injected.*\s1\.0000\s/s);
  await check("collection-neighbors");
  await click("link", hostileShown);
  await shows("[0, 0, 1]");
  await check("record");
  await click("link", "Neighbors");
  assert.equal((await ids())[0], hostileShown);
  await submit("Find neighbors", { "Near the record": "chunk-000", "Filter (JSON)": '{"tenant": "acme"}' });
  assert.deepEqual((await ids()).slice(0, 3), ["chunk-001", "chunk-003", "chunk-005"]);
  for (const [near, vector, message] of [["chunk-000", "1 0 0", "Enter either a record ID or a vector"], ["", "1 x 0", 'value 2 is "x"'], ["", "1 0", "The sidecar rejected the request"], ["nope", "", '"nope"']]) {
    await submit("Find neighbors", { "Near the record": near, "Or near the vector": vector });
    await page.locator(".empty", { hasText: message }).waitFor();
  }

  const embedding = numbered(3072, (_, i) => Math.sin(i));
  await send(`${collection}-large`, { dimensions: embedding.length });
  await send(`${collection}-large/vectors`, { records: [{ id: "wide", values: embedding }] });
  await open("collection?app=library&store=vectorstore&id=chunks-large");
  await submit("Find neighbors", { "Or near the vector": JSON.stringify(embedding) });
  await page.getByRole("row", { name: /^wide 1\.0000/ }).waitFor();

  await click("link", "Stores");
  await click("link", "Browse files");
  await submit("Filter", { "Name prefix": "scans/" });
  assert.deepEqual((await allPages()).sort(), scans);
  await submit("Filter", { "Name prefix": "invoices/Invoice #" });
  assert.deepEqual(await ids(), [invoice]);
  await check("files");
  const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name: "Download" }).click()]);
  assert.match(download.suggestedFilename(), /^Invoice #12 \[final\].*\.html$/);
  assert.ok(readFileSync(await download.path(), "utf8") === markup, "the download is the file");

  for (const [view, message] of [
    ["stores?store=nope", "library has not loaded a store named nope"],
    ["index?store=searchstore&id=nope", "Not found"],
    ["index?store=searchstore&id=articles&q=a&page=after%3Dnope", "This page is no longer valid"],
    ["document?store=searchstore&id=terms", "The URL names no index"],
    ["document?store=searchstore&in=articles&id=nope", "No such document"],
    ["files?store=binarystore&prefix=nope", "No files match this prefix"],
    ["file?store=binarystore&id=nope", "Not found"],
  ]) {
    await open(`${view}&app=library`);
    await shows(message);
  }
  await open("");
  assert.deepEqual(await page.locator(".tag.failed").allTextContents(), [], "the dashboard's own requests are not the app's failures");
  for (const name of ["app/library/reindex", "actor/Shelf/1/dust"]) await dapr("scheduler", "delete", name); // later stories list all jobs
  await stop();
  server.close().closeAllConnections();
};
