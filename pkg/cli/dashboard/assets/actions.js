// Posts the forms of actions in the background, and shows the question or the outcome in a dialog.

import { connect, showOffline } from "./live.js";
import { parse } from "./morph.js";

const dialog = document.querySelector("dialog");

/**
 * The form in the page that has begun the action.
 * @type {HTMLFormElement | undefined}
 */
let origin;

document.addEventListener("submit", async (event) => {
  const form = event.target;
  if (!dialog || !(form instanceof HTMLFormElement) || form.getAttribute("method") !== "post" || form.closest(".alone")) return;
  event.preventDefault();
  if (form.hasAttribute("aria-busy")) return;
  if (!dialog.contains(form)) origin = form;
  const body = new URLSearchParams();
  new FormData(form, event.submitter).forEach((value, name) => body.append(name, String(value)));
  const action = event.submitter?.getAttribute("formaction") ?? form.getAttribute("action") ?? "";
  form.setAttribute("aria-busy", "true");
  try {
    const answer = await fetch(action, { method: "POST", body, headers: { "Dashboard-Dialog": "1" } });
    const outcome = parse(await answer.text()).querySelector(".outcome");
    if (!outcome) throw new Error(answer.statusText);
    dialog.replaceChildren(outcome);
    if (!dialog.open) dialog.showModal();
    /** @type {HTMLElement | null} */ (dialog.querySelector("[autofocus]"))?.focus();
  } catch {
    dialog.close();
    showOffline(true);
  } finally {
    form.removeAttribute("aria-busy");
  }
});

dialog?.addEventListener("click", (event) => {
  if (!(event.target instanceof Element) || !event.target.closest("[data-close]")) return;
  event.preventDefault();
  dialog.close();
});

dialog?.addEventListener("close", () => {
  if (dialog.open) return; // the event comes late, and the next action has been quicker
  const next = dialog.querySelector("[data-done]")?.getAttribute("data-done");
  dialog.replaceChildren();
  if (next) {
    location.assign(next);
  } else if (next === "") {
    origin?.removeAttribute("data-edited");
    connect("*");
  }
});

document.addEventListener("input", (event) => {
  if (event.target instanceof Element) event.target.closest("form")?.setAttribute("data-edited", "");
});
