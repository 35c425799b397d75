// Each view says what to do on a machine on which nothing has run.

export default async ({ page, open, check }) => {
  for (const [view, text] of [
    ["logs", "No logs yet"],
    ["traces", "No traces yet"],
    ["trace?id=xyz", "Invalid trace ID"],
    ["trace?id=abc", "Trace not found"],
    ["events", "No app is running"],
    ["state", "No app is running"],
    ["stores", "No app is running"],
    ["index?app=shop&id=articles", "shop is not running"],
    ["actors", "No app is running"],
    ["workflows", "No app is running"],
    ["jobs", "Nothing is scheduled"],
    ["key?app=shop&id=k", "shop is not running"],
    ["actor?type=cart&id=1", "No app is running"],
    ["workflow?app=shop&id=1", "shop is not running"],
  ]) {
    await open(view);
    await page.getByText(text).waitFor();
    if (view === "traces" || process.env.SHOTS) await check(`${view.split("?")[0]}-empty`);
  }
};
