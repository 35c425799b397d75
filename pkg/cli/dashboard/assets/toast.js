// Shows the outcome of a successful action in a corner of the page, where it needs no answer.

import { parse } from "./morph.js";

/** How long an outcome stays, in milliseconds. One with a response stays until it is dismissed. */
const lifetime = 10_000;
const storageKey = "dapr-toast";

const toast = document.getElementById("toast");
let timer = 0;

/**
 * @param {Element} outcome
 * @param {string} next the link of the page that shows it, or "" for this one
 */
export function showToast(outcome, next) {
  if (next) {
    sessionStorage.setItem(storageKey, outcome.outerHTML);
    location.assign(next);
    return;
  }
  hideToast();
  toast?.append(outcome);
  if (outcome.querySelector(".value")) return;
  timer = setInterval(() => toast?.matches(":hover, :focus-within") || hideToast(), lifetime);
}

export function hideToast() {
  clearInterval(timer);
  toast?.replaceChildren();
}

toast?.addEventListener("click", (event) => {
  if (event.target instanceof Element && event.target.closest("[data-close]")) hideToast();
});
document.addEventListener("keydown", (event) => {
  if (event.key === "Escape") hideToast();
});

const carried = parse(sessionStorage.getItem(storageKey) ?? "").firstElementChild;
sessionStorage.removeItem(storageKey);
if (carried) showToast(carried, "");
