// Checks that a view is readable on a phone.

/** Runs in a page that is 390 pixels wide, and returns what is wrong with its menu, its lanes and its lists. */
export function phoneFaults() {
  const found = [];
  const all = (selector, within = document) => [...within.querySelectorAll(selector)].filter((element) => element.checkVisibility({ visibilityProperty: true }));
  const box = (element) => element.getBoundingClientRect();
  const overlap = (a, b) => a.left < b.right - 1 && b.left < a.right - 1 && a.top < b.bottom - 1 && b.top < a.bottom - 1;

  const menuLimit = document.querySelector(".namespace") ? 160 : 115;
  for (const menu of all(".side")) if (box(menu).height > menuLimit) found.push(`the menu takes ${box(menu).height} pixels`);
  for (const track of all(".track")) if (box(track).width < 300) found.push(`a bar has only ${box(track).width} pixels`);
  for (const name of all(".what > :is(b, [title])")) {
    if (name.scrollWidth > name.clientWidth && name.clientWidth < 100) found.push(`${name.textContent} is cut`);
  }
  for (const row of all(".ruler, .lane > :first-child")) {
    const cells = all(":scope > :not(.ticks), .ticks > *", row);
    cells.forEach((cell, i) => {
      if (box(cell).right > box(row).right) found.push(`${cell.textContent} is outside its row`);
      if (cells.slice(0, i).some((other) => overlap(box(cell), box(other)))) found.push(`${cell.textContent} overlaps another cell`);
    });
  }
  for (const list of all(".scroll")) if (list.scrollWidth > list.clientWidth) found.push(`the list of ${list.querySelector("th").textContent} scrolls sideways`);
  for (const control of all("main :is(button, .button, input, select, .tabs a)")) {
    if (box(control).right > box(control.closest(".card, main")).right) found.push(`${control.outerHTML} is cut off`);
  }
  return found;
}
