// A browser without the token, and a machine on which nothing has run.

import assert from "node:assert/strict";

export default async ({ page, url, open, check }) => {
  assert.ok(!page.url().includes("token"), "the token has left the address bar");
  await page.context().clearCookies();
  await open("");
  await page.getByText("Access token required").waitFor();
  await page.goto(url);

  await open("");
  await page.getByText("No app is running").waitFor();
  await check("overview-empty");

  await page.keyboard.press("Tab");
  assert.equal(await page.locator(":focus").innerText(), "Skip to content");
  await page.getByRole("button", { name: "theme" }).press("Enter");
  await open("app?id=shop");
  assert.equal(await page.locator("html").getAttribute("data-theme"), "dark");
  await page.context().clearCookies({ name: "dapr-theme" });

  await open("app?id=shop");
  await page.getByText("shop is not running").waitFor();
  await page.getByText("No logs", { exact: true }).waitFor();
  await check("app-empty");
};
