// Builds elements. A string always becomes text, never markup.
import { visible } from "./text.js";

/** @typedef {Node | string} Content */

/** @type {<Tag extends keyof HTMLElementTagNameMap>(tag: Tag, className?: string, ...inside: Content[]) => HTMLElementTagNameMap[Tag]} */
export function make(tag, className = "", ...inside) {
  const element = document.createElement(tag);
  if (className) element.className = className;
  element.append(...inside);
  return element;
}

/** @type {(label: string, onClick: () => unknown, className?: string) => HTMLButtonElement} */
export const button = (label, onClick, className = "") => Object.assign(make("button", className, label), { type: "button", onclick: onClick });

/** @param {Record<string, string>} route */
export const hashOf = (route) => `#${new URLSearchParams(route)}`;

/** @type {(label: string, route: Record<string, string>) => HTMLAnchorElement} */
export const link = (label, route) => Object.assign(make("a", "", label), { href: hashOf(route) });

/** @type {(kind: "topic" | "group", name: string) => HTMLAnchorElement} */
export const linkTo = (kind, name) => link(visible(name), { [kind]: name });

/** @type {(name: string, type: string, value?: string) => HTMLInputElement} */
export const input = (name, type, value = "") => Object.assign(make("input"), { name, type, value });

/** @type {(name: string, choices: [value: string, label: string][], chosen?: string) => HTMLSelectElement} */
export function select(name, choices, chosen = "") {
  const options = choices.map(([value, label]) => new Option(label, value, false, value === chosen));
  return Object.assign(make("select", "", ...options), { name });
}

/** @type {(label: string, ...controls: Content[]) => HTMLLabelElement} */
export const field = (label, ...controls) => make("label", "field", make("span", "", label), make("span", "", ...controls));

/** @type {(name: string, label: string, isChecked?: boolean) => [HTMLInputElement, HTMLElement]} */
export function checkbox(name, label, isChecked = false) {
  const box = Object.assign(input(name, "checkbox"), { checked: isChecked });
  return [box, make("label", "check", box, label)];
}

/** @param {[string, Content][]} pairs */
export const facts = (pairs) => make("dl", "facts", ...pairs.map(([name, value]) => make("div", "", make("dt", "", name), make("dd", "", value))));

/**
 * @param {"good" | "warn" | "bad"} tone
 * @param {string} title
 * @param {Content[]} paragraphs
 */
export function notice(tone, title, ...paragraphs) {
  const icon = Object.assign(make("i", "", { good: "✓", warn: "!", bad: "×" }[tone]), { ariaHidden: "true" });
  return Object.assign(make("div", `verdict ${tone}`, icon, make("h2", "", title), ...paragraphs.map((text) => make("p", "", text))), { role: "status" });
}

/**
 * @template Item
 * @typedef {[label: string, kind: string, read: (item: Item) => Content]} Column
 */

/** @type {<Item>(columns: Column<Item>[], item: Item) => HTMLTableRowElement} */
export function row(columns, item) {
  return make("tr", "", ...columns.map(([label, kind, read]) => {
    const cell = make("td", kind, read(item));
    cell.dataset.label = label;
    return cell;
  }));
}

/** @type {<Item>(columns: Column<Item>[], items: Item[], className?: string) => HTMLTableElement} */
export function table(columns, items, className = "rows") {
  const head = make("tr", "", ...columns.map(([label, kind]) => Object.assign(make("th", kind, label), { scope: "col" })));
  return make("table", className, make("thead", "", head), make("tbody", "", ...items.map((item) => row(columns, item))));
}

const FOUND_SHOWN_MAX = 200;

/**
 * A table with a search field, which shows the first matches.
 * @template Item
 * @param {string} title
 * @param {Column<Item>[]} columns
 * @param {Item[]} items
 * @param {(item: Item) => string} textOf
 */
export function searchable(title, columns, items, textOf) {
  const search = Object.assign(input("search", "search"), { placeholder: "Find", ariaLabel: `Find in ${title}` });
  const results = make("div");
  const draw = () => {
    const wanted = search.value.trim().toLowerCase();
    const found = items.filter((item) => textOf(item).toLowerCase().includes(wanted));
    const note = found.length > FOUND_SHOWN_MAX ? `The first ${FOUND_SHOWN_MAX} are shown. Search to find the others.` : found.length ? "" : "None.";
    results.replaceChildren(found.length ? table(columns, found.slice(0, FOUND_SHOWN_MAX)) : "", make("p", "none", note));
  };
  search.oninput = draw;
  draw();
  return make("section", "", make("div", "top", make("h2", "", title), make("span", "", items.length.toLocaleString("en")), search), results);
}
