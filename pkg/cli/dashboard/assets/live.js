// Receives the parts of the view as server-sent events, while the page is visible.

import { morph, parse } from "./morph.js";

/** The number of lines that a part keeps of the batches that are appended to it. */
const maxLines = 2000;

/** @type {EventSource | undefined} */
let events;

/**
 * Asks for the parts that match a selector, in place of those that were asked for before.
 * @param {string} selector
 */
export function connect(selector) {
  events?.close();
  const url = new URL(location.href);
  for (const part of document.querySelectorAll("[data-part]")) {
    if (part.matches(selector)) url.searchParams.append("_part", part.getAttribute("data-part") ?? "");
  }
  if (document.hidden || !url.searchParams.has("_part") || document.querySelector(".alone")) return;
  events = new EventSource(url);
  events.onopen = () => showOffline(false);
  events.onerror = () => showOffline(true);
  events.onmessage = (event) => apply(JSON.parse(event.data));
}

/** @param {boolean} offline */
export function showOffline(offline) {
  document.getElementById("offline")?.toggleAttribute("hidden", !offline);
}

/** @param {{part: string, html: string, append: boolean}} change */
function apply(change) {
  const part = document.getElementById("part-" + change.part);
  if (!part) return;
  const view = part.closest("[data-tail]");
  const atEnd = view && view.scrollHeight - view.scrollTop - view.clientHeight < 40;
  part.removeAttribute("aria-busy");
  if (change.append) {
    part.append(parse(change.html));
    // Somebody who has scrolled up is reading, so their lines stay longer.
    trim(part, atEnd ? maxLines : 10 * maxLines);
  } else {
    morph(part, parse(change.html));
  }
  if (atEnd) view.scrollTop = view.scrollHeight;
  document.dispatchEvent(new Event("part"));
}

/**
 * Removes the oldest batches.
 * @param {Element} part
 * @param {number} limit
 */
function trim(part, limit) {
  let lines = 0;
  for (const batch of [...part.children].reverse()) {
    if (lines >= limit) batch.remove();
    lines += batch.childElementCount;
  }
}

// A hidden tab costs the apps nothing, and frees one of the six connections that a browser allows.
document.addEventListener("visibilitychange", () => connect("[data-live], [aria-busy]"));
addEventListener("pagehide", () => events?.close());
