// Computes the positions of the map's nodes, edges and labels with dagre.

import { Graph, layout } from "./third_party/dagre/dagre.js";

/** @typedef {import("./third_party/dagre/dagre.js").Point} Point */

/**
 * @typedef {object} Input
 * @property {string[]} nodes ids
 * @property {string[][]} edges the ids of the source and the target
 * @property {number} width of a node, as is height
 * @property {number} height
 * @property {boolean} dense
 */

/**
 * Returns the upper left corners of the nodes, and the path and the centre of the label of each edge. The same input
 * gives the same result. Every edge has room for the largest label, so that labels can change without moving anything.
 * @param {Input} input
 */
export function arrange({ nodes, edges, width, height, dense }) {
  const label = dense ? { width: 68, height: 20 } : { width: 74, height: 38 };
  const gap = dense ? 10 : 20;
  const linked = new Set(edges.flat());
  const graph = new Graph().setGraph({ rankdir: "LR", acyclicer: "greedy", nodesep: gap, edgesep: gap - 4, ranksep: 64 });
  for (const id of nodes) if (linked.has(id)) graph.setNode(id, { width, height });
  for (const [from = "", to = ""] of edges) graph.setEdge(from, to, { ...label, labelpos: "c" });
  if (linked.size) layout(graph);
  const size = linked.size ? { width: graph.graph().width, height: graph.graph().height } : { width: 0, height: -2 * gap };

  // dagre would put the nodes without edges into one long column. They fill rows below the others.
  const perRow = Math.max(Math.floor((size.width + gap) / (width + gap)), dense ? 7 : 5);
  const top = size.height + 2 * gap;
  let alone = 0;
  const corners = nodes.map((id) => {
    if (linked.has(id)) return { x: graph.node(id).x - width / 2, y: graph.node(id).y - height / 2 };
    const corner = { x: (alone % perRow) * (width + gap), y: top + Math.floor(alone++ / perRow) * (height + gap) };
    size.width = Math.max(size.width, corner.x + width);
    size.height = corner.y + height;
    return corner;
  });

  const nodeColumns = new Set([...linked].map((id) => Math.round(graph.node(id).x)));
  const halfColumn = (/** @type {Point} */ p) => (nodeColumns.has(Math.round(p.x)) ? width : label.width) / 2;
  const routes = edges.map(([from = "", to = ""]) => {
    const { x, y, points } = graph.edge(from, to);
    const [source, target] = [graph.node(from), graph.node(to)];
    const shift = target.x < source.x ? height / 4 : 0; // else its arrow would hide among the edges that leave there
    const stations = [{ x: source.x, y: source.y + shift }, ...points.slice(1, -1), { x: target.x, y: target.y + shift }];
    return { path: pathThrough(stations, halfColumn), label: { x, y } };
  });
  return { ...size, corners, routes };
}

/**
 * The path crosses each column straight, in its own lane, and bends only between columns. So it never passes behind
 * a node or the label of another edge.
 * @param {Point[]} stations the middle of each column, from the source to the target
 * @param {(station: Point) => number} halfColumn
 */
function pathThrough(stations, halfColumn) {
  return stations.slice(1).map((to, i) => {
    const from = stations[i] ?? to;
    const direction = Math.sign(to.x - from.x);
    const [start, end] = [from.x + direction * halfColumn(from), to.x - direction * halfColumn(to)];
    const last = i === stations.length - 2;
    const bent = last ? end - direction * 8 : end; // the arrowhead needs a straight piece
    const middle = (start + bent) / 2;
    return `${i ? "L" : "M"}${start} ${from.y}C${middle} ${from.y} ${middle} ${to.y} ${bent} ${to.y}${last ? `H${end}` : ""}`;
  }).join("");
}
