// Changes the document in place, so that focus, scroll positions and typed text survive an update.

/**
 * Parses HTML from the server.
 * @param {string} html
 */
export function parse(html) {
  const template = document.createElement("template");
  template.innerHTML = html;
  return template.content;
}

/**
 * Makes the children of an element equal to those of another node, which it takes apart.
 * @param {Element} element
 * @param {ParentNode} wanted
 */
export function morph(element, wanted) {
  const old = [...element.childNodes];
  const fresh = [...wanted.childNodes];
  const coming = new Set(fresh.map(idOf));
  for (const node of fresh) {
    while (idOf(old[0]) && !coming.has(idOf(old[0]))) old.shift()?.remove();
    coming.delete(idOf(node));
    const current = old[0];
    if (!current || idOf(current) !== idOf(node)) {
      element.insertBefore(node, current ?? null);
      continue;
    }
    old.shift();
    if (identity(current) !== identity(node)) current.replaceWith(node);
    else if (current instanceof Element && node instanceof Element) update(current, node);
    else if (current.nodeValue !== node.nodeValue) current.nodeValue = node.nodeValue;
  }
  old.forEach((node) => node.remove());
}

/**
 * A row with an id stays the same element, open or focused, when other rows come and go before it.
 * @param {Node | undefined} node
 */
function idOf(node) {
  return node instanceof Element ? node.getAttribute("id") : null;
}

/**
 * A form with another action is another form: a focused button must not come to stand for another row.
 * @param {Node} node
 */
function identity(node) {
  return node instanceof Element ? [node.nodeName, node.getAttribute("action")].join(" ") : node.nodeName;
}

/**
 * @param {Element} element
 * @param {Element} wanted
 */
function update(element, wanted) {
  if (element.matches("form[data-edited], form[aria-busy]")) return;
  for (const name of new Set([...element.getAttributeNames(), ...wanted.getAttributeNames()])) {
    const value = wanted.getAttribute(name);
    if (name === "open" || value === element.getAttribute(name)) continue;
    if (value === null) element.removeAttribute(name);
    else element.setAttribute(name, value);
  }
  morph(element, wanted);
}
