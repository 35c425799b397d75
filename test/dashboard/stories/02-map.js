// The map of 5, 15 and 50 apps: nothing overlaps, each label is on its edge, and nothing moves with the rates.

import assert from "node:assert/strict";
import { startFleet } from "../fleet.js";

/** Runs in the page, and returns what is wrong with the picture. */
function faults() {
  const found = [];
  const name = (element) => element.querySelector("title")?.textContent ?? element.id;
  const boxes = [...document.querySelectorAll(".map :is(.node, .tag)")].map((element) => ({ element, box: element.querySelector("rect").getBoundingClientRect() }));
  const within = (p, box, margin) => p.x > box.left + margin && p.x < box.right - margin && p.y > box.top + margin && p.y < box.bottom - margin;
  boxes.forEach(({ element, box }, i) => {
    for (const other of boxes.slice(0, i)) {
      if (box.left < other.box.right && other.box.left < box.right && box.top < other.box.bottom && other.box.top < box.bottom) found.push(`${name(element)} covers ${name(other.element)}`);
    }
    for (const text of element.querySelectorAll("text")) {
      const { right, height } = text.getBoundingClientRect();
      if (right > box.right || height < 9) found.push(`${text.textContent} is cut or too small`);
    }
  });
  for (const edge of document.querySelectorAll(".map .edge")) {
    const matrix = edge.getScreenCTM();
    const length = edge.getTotalLength();
    const points = Array.from({ length: length / 10 }, (_, i) => edge.getPointAtLength(10 * i).matrixTransform(matrix));
    for (const { element, box } of boxes) {
      const own = element.id === `tag-${edge.id}`;
      if (own !== points.some((p) => within(p, box, 1))) found.push(`${name(element)} is ${own ? "off its" : "on another"} edge`);
    }
  }
  return found;
}

export default async (tools) => {
  const { page, open, check, until } = tools;
  const places = () => page.locator(".map :is(.node, .tag)").evaluateAll((all) => all.map((e) => e.id + e.getAttribute("transform")));
  for (const size of [5, 15, 50]) {
    const fleet = await startFleet(tools, size);
    await open("");
    if (size === 5) await page.getByText("Nothing needs attention").waitFor();
    if (process.env.SHOTS && size === 15) await check("map-idle");
    const used = await fleet.traffic();
    if (size === 5) used.push("cart-1 to statestore:", "billing-3 to statestore:"); // with more users, they are hidden
    await until("the map has all edges", async () => {
      const titles = await page.locator(".tag title").allTextContents();
      return used.every((edge) => titles.some((title) => title.startsWith(edge)));
    });
    // Each sidecar is read at its own time. A late user of the store, or a late actor type, would move the map.
    if (size > 5) await page.getByText(/^\d+ edges hidden/).waitFor();
    for (let i = 1; i < size; i += 7) await page.locator(".node.actor", { hasText: `Basket${i}:` }).waitFor();
    assert.equal(await page.locator(".node.app").count(), size);
    assert.ok(await page.locator(".map").evaluate((map) => map.scrollWidth <= map.clientWidth && map.scrollHeight <= map.clientHeight + 1), `${size} apps fit at first`);
    if (process.env.SHOTS) await check(`map-${size}-fitted`);
    await page.getByLabel("Fit to the window").uncheck(); // the names are then readable
    assert.deepEqual(await page.evaluate(faults), [], `${size} apps`);

    // The keyboard reaches the nodes, and updates keep the focus and all positions.
    await page.locator(".map").focus();
    await page.keyboard.press("Tab");
    const focused = await page.locator(".node:focus").getAttribute("id");
    const before = await places();
    await fleet.traffic();
    await fleet.call(0, 2, "fail");
    await page.locator(".tag.failed", { hasText: "gateway-0 to catalog-2" }).waitFor();
    assert.deepEqual(await places(), before);
    assert.equal(await page.locator(".node:focus").getAttribute("id"), focused);
    assert.deepEqual(await page.evaluate(faults), [], `${size} apps, with failures`);
    await page.locator(".node:focus").blur();
    await page.locator("h1").hover();
    if (size === 15 || process.env.SHOTS) await check(`map-${size}`);
    if (size === 5) { // a phone begins with readable names
      await page.setViewportSize({ width: 390, height: 900 });
      await open("");
      assert.deepEqual(await page.evaluate(faults), [], "on a phone");
      await page.setViewportSize({ width: 1440, height: 900 });
    }
    await fleet.stop();
  }
};
