// Posts the forms of actions in the background, and shows a question or an error in a dialog, and a success as a toast.

import { connect, showOffline } from "./live.js";
import { parse } from "./morph.js";
import { hideToast, showToast } from "./toast.js";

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
  hideToast();
  try {
    const answer = await fetch(action, { method: "POST", body, headers: { "Dashboard-Dialog": "1" } });
    const outcome = parse(await answer.text()).querySelector(".outcome");
    if (!outcome) throw new Error(answer.statusText);
    const next = outcome.getAttribute("data-done");
    if (next !== null) {
      dialog.close();
      origin?.removeAttribute("data-edited");
      showToast(outcome, next);
      if (!next) connect("*");
      return;
    }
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
  if (!dialog.open) dialog.replaceChildren(); // the event comes late, and the next action may have been quicker
});

document.addEventListener("input", (event) => {
  if (event.target instanceof Element) event.target.closest("form")?.setAttribute("data-edited", "");
});
