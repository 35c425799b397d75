// With SHOTS, this takes the pictures of the manual: the overview under steady traffic, and the timeline of an order.

import { setTimeout as sleep } from "node:timers/promises";

/** Saves a picture of the page. Its commands lose the flag for the test's home, which a user with the default home does not see. */
async function shoot(page, name) {
  await page.evaluate(() => {
    const removeFlag = () => {
      const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
      while (texts.nextNode()) {
        const text = texts.currentNode.data.replace(/ --runtime-path \S+/, "");
        if (text !== texts.currentNode.data) texts.currentNode.data = text;
      }
    };
    removeFlag();
    // The page's open stream brings the flag back.
    new MutationObserver(removeFlag).observe(document.body, { subtree: true, childList: true, characterData: true });
  });
  await page.screenshot({ path: `${process.env.SHOTS}/${name}.png` });
}

export default async ({ page, open, check, dapr, order, until }) => {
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
  await shoot(page, "guide-overview");
  await open("app?id=prices");
  await check("app-busy");
  ordering = false;
  await orders;

  const id = "order-1042";
  await order({ id, item: "hat", count: 50 });
  await until("the order waits", async () => (await dapr("workflow", "list", "-a", "shop", "--filter-id-prefix", id)).includes("needs the event approval"));
  await order({ id, approved: true });
  await page.setViewportSize({ width: 1440, height: 800 });
  await open(`workflow?app=shop&id=${id}`);
  await page.locator(".summary").getByText("Completed").waitFor();
  const charge = page.locator("details.lane", { hasText: "charge" });
  await charge.locator("summary").click();
  await charge.getByText('"total": 750').waitFor();
  await page.mouse.move(0, 0);
  await shoot(page, "readme-timeline");
  await page.setViewportSize({ width: 1440, height: 900 });
};
