// Places the elements of the map, and brings out the edges of the node that has the pointer or the focus.

/** The smallest scales at which the names are readable. They apply once the user turns "Fit to the window" off, and the map then scrolls. */
const minScale = { roomy: 0.75, dense: 0.8 };

/** @type {typeof import("./layout.js") | undefined} */
let layout;

/** @type {{key: string, result: ReturnType<typeof import("./layout.js").arrange>} | undefined} */
let last;

/** @type {string | undefined} */
let chosen;

/** On a phone, the names of a fitted map are too small to read. The width is that of phone.css. */
let unfit = matchMedia("(max-width: 46rem)").matches;

/** An update of the map removes the positions. They are computed again only if nodes or edges have come or gone. */
async function place() {
  if (!document.querySelector(".map")) return;
  layout ??= await import("./layout.js"); // once it is there, nothing is painted between an update and this function's end
  const svg = /** @type {SVGSVGElement | null} */ (document.querySelector(".map > svg"));
  if (!svg) return;
  const fit = /** @type {HTMLInputElement | null} */ (document.querySelector(".fit input"));
  if (fit && unfit) {
    fit.checked = false;
    unfit = false; // the user may turn it on again
  }
  const [nodes, edges] = [[...svg.querySelectorAll(".node")], [...svg.querySelectorAll(".edge")]];
  const input = {
    nodes: nodes.map((node) => node.id), edges: edges.map(endsOf),
    width: Number(svg.dataset.nodeWidth), height: Number(svg.dataset.nodeHeight), dense: svg.matches(".dense > *"),
  };
  const key = JSON.stringify(input);
  if (last?.key !== key) last = { key, result: layout.arrange(input) };
  const { width, height, corners, routes } = last.result;
  corners.forEach(({ x, y }, i) => nodes[i]?.setAttribute("transform", `translate(${x} ${y})`));
  routes.forEach(({ path, label }, i) => {
    edges[i]?.setAttribute("d", path);
    document.getElementById(`tag-${edges[i]?.id}`)?.setAttribute("transform", `translate(${label.x} ${label.y})`);
  });
  svg.setAttribute("viewBox", `0 0 ${width} ${height}`);
  svg.style.maxWidth = `${width}px`;
  svg.style.minWidth = `${width * (input.dense ? minScale.dense : minScale.roomy)}px`;
  svg.removeAttribute("aria-busy");
  mark();
}

/** @param {Element} element an edge or its label */
function endsOf(element) {
  return element.getAttribute("data-ends")?.split(" ") ?? [];
}

/** Marks the edges of the chosen node. */
function mark() {
  document.querySelector(".map")?.toggleAttribute("data-chosen", Boolean(chosen));
  for (const edge of document.querySelectorAll(".map [data-ends]")) {
    edge.toggleAttribute("data-near", Boolean(chosen && endsOf(edge).includes(chosen)));
  }
}

/** @param {Event} event */
function choose(event) {
  const node = event.target instanceof Element ? event.target.closest(".map .node")?.id : undefined;
  if (node === chosen) return;
  chosen = node;
  mark();
}

document.addEventListener("pointerover", choose);
document.addEventListener("focusin", choose);
document.addEventListener("part", place);
place();
