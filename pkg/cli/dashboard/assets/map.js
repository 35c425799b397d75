// Brings out the edges of the node that has the pointer or the focus.

/** @type {string | null | undefined} */
let chosen;

/** Marks the edges of the chosen node. An update of the map removes the marks. */
function mark() {
  document.querySelector(".map")?.toggleAttribute("data-chosen", Boolean(chosen));
  for (const edge of document.querySelectorAll(".map [data-ends]")) {
    edge.toggleAttribute("data-near", Boolean(chosen && edge.getAttribute("data-ends")?.split(" ").includes(chosen)));
  }
}

/** @param {Event} event */
function choose(event) {
  const node = event.target instanceof Element ? event.target.closest("[data-node]")?.getAttribute("data-node") : null;
  if (node === chosen) return;
  chosen = node;
  mark();
}

document.addEventListener("pointerover", choose);
document.addEventListener("focusin", choose);
document.addEventListener("part", mark);
