// The theme, the buttons that copy, filters and the key "/".

document.addEventListener("click", async (event) => {
  const button = event.target instanceof Element && event.target.closest("button");
  if (!button) return;
  if (button.hasAttribute("data-theme-switch")) {
    const root = document.documentElement;
    const dark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
    root.dataset.theme = dark ? "light" : "dark";
    // The server reads it, so the next page has the theme before any script runs.
    document.cookie = `dapr-theme=${root.dataset.theme}; path=/; max-age=31536000; samesite=lax`;
  } else if (button.hasAttribute("data-copy") && button.previousElementSibling) {
    getSelection()?.selectAllChildren(button.previousElementSibling);
    if (!navigator.clipboard) return; // only loopback has it; the text is selected
    await navigator.clipboard.writeText(button.previousElementSibling.textContent ?? "");
    const symbol = button.querySelector("use");
    symbol?.setAttribute("href", "#i-check");
    setTimeout(() => symbol?.setAttribute("href", "#i-copy"), 1500);
  }
});

// A choice with the mouse applies a filter at once. The arrow keys also change a select, so the keyboard needs Enter.
let pointer = false;
document.addEventListener("pointerdown", () => (pointer = true));
document.addEventListener("change", (event) => {
  if (pointer && event.target instanceof Element && event.target.matches("select, [type=checkbox]")) {
    /** @type {HTMLFormElement | null} */ (event.target.closest("form.filters, form.namespace"))?.requestSubmit();
  }
});

document.addEventListener("keydown", (event) => {
  pointer = false;
  const typing = event.target instanceof Element && event.target.matches("input, textarea, select");
  const search = /** @type {HTMLInputElement | null} */ (document.querySelector("input[type=search]"));
  if (event.key !== "/" || typing || event.ctrlKey || event.metaKey || !search) return;
  event.preventDefault();
  search.focus();
  search.select();
});
