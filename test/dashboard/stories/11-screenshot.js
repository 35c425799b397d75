// With SHOTS, this takes the picture for the README, under steady traffic.

import { setTimeout as sleep } from "node:timers/promises";

export default async ({ page, open, check, dapr }) => {
  if (!process.env.SHOTS) return;
  const { httpPort } = JSON.parse(await dapr("list", "-o", "json")).find((app) => app.appId === "shop");
  await open("");
  let ordering = true;
  const orders = (async () => {
    for (let i = 1; ordering; i++) {
      const body = JSON.stringify({ id: `s${i}`, item: i % 40 ? "hat" : "unicorn" });
      await (await fetch(`http://127.0.0.1:${httpPort}/v1.0/publish/pubsub/web-orders`, { method: "POST", headers: { "Content-Type": "application/json" }, body })).text();
      await sleep(90 + 70 * Math.sin(i / 12));
    }
  })();
  await sleep(20_000);
  // The diagnostics are repeated once a minute, and may still be about the apps of the story before.
  await page.getByText("Diagnostics found").first().waitFor({ state: "detached", timeout: 150_000 });
  // The commands on the page name the test's home, which those of a user with the default home do not.
  await page.route("**/*", (route) => route.abort()); // so that no refresh brings it back
  await page.evaluate(() => {
    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    while (texts.nextNode()) texts.currentNode.data = texts.currentNode.data.replace(/ --runtime-path \S+/, "");
  });
  await page.screenshot({ path: `${process.env.SHOTS}/readme.png` });
  await page.unroute("**/*");
  await open("app?id=prices");
  await check("app-busy");
  ordering = false;
  await orders;
};
