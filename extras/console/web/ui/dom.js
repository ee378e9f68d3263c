// Builds elements. Strings always become text nodes, never markup.
import { repeat } from "../etcd/timing.js";
import { brief, escaped } from "../text/bytes.js";
import { number } from "../text/units.js";

const TOAST_MS = 5000;

/** @param {Child} child @returns {(Node | string)[]} */
const flatten = (child) => (Array.isArray(child) ? child.flatMap(flatten) : child ? [child] : []);

/**
 * Changes the content of `element`. If that removes the focused control, the focus goes to its successor.
 * @param {HTMLElement} element @param {() => void} change
 */
export function keepingFocus(element, change) {
  const focused = document.activeElement;
  const hadFocus = element.contains(focused);
  change();
  if (!focused || !hadFocus) return;
  const equal = focused.isConnected
    ? []
    : [...element.querySelectorAll(focused.localName)].filter((each) => each.isEqualNode(focused));
  // One of several equal buttons might act on another row.
  if (equal.length === 1 && equal[0] instanceof HTMLElement) equal[0].focus({ preventScroll: true });
  catchFocus(element);
}

/** Takes the focus if its holder is gone. @param {HTMLElement} element */
export function catchFocus(element) {
  const now = document.activeElement;
  if (now !== document.body && !now?.closest("[hidden]")) return;
  if (!element.hasAttribute("tabindex")) element.tabIndex = -1;
  element.focus({ preventScroll: true });
}

/** @param {HTMLElement} element @param {Child[]} children */
export const fill = (element, ...children) =>
  keepingFocus(element, () => element.replaceChildren(...flatten(children)));

/**
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag @param {Record<string, string | number | boolean>} attributes @param {Child[]} children
 */
export function h(tag, attributes, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== false) element.setAttribute(name, String(value));
  }
  fill(element, children);
  return element;
}

/** @param {string} className @param {Child[]} children */
export const div = (className, ...children) => h("div", { class: className }, children);
/** @param {Child[]} children */
export const note = (...children) => h("p", { class: "note" }, children);
export const andMore = (count = 0) => count > 0 && note(`and ${number(count)} more`);
/** @param {string} text */
export const badge = (text, tone = "") => h("span", { class: `badge ${tone}` }, text);
/** @param {string} text */
export const code = (text) => h("code", {}, text);
/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

/** @param {string} text */
export function toast(text, tone = "") {
  document.querySelector(".toast")?.remove();
  const element = h("div", { class: `toast ${tone}`, role: "alert" }, text);
  document.body.append(element);
  setTimeout(() => element.remove(), TOAST_MS);
}

/** A button that reports the failure of its action, and ignores clicks while it runs. @param {string} label @param {() => unknown} action */
export function button(label, action, className = "") {
  const element = h("button", { type: "button", class: className }, label);
  let running = false;
  element.onclick = async () => {
    if (running) return;
    running = true;
    try {
      await action();
    } catch (error) {
      toast(messageOf(error), "bad");
    }
    running = false;
  };
  return element;
}

/** The frame also clicks `retry` when an outage ends. @param {unknown} error @param {() => unknown} [retry] */
export const problem = (error, retry) =>
  h("div", { class: "problem", role: "alert" }, messageOf(error), retry && button("Retry", retry, "retry"));

/** A placeholder that fills itself. @param {() => Promise<Child>} load */
export function loading(load) {
  const element = div("stack");
  const run = async () => {
    fill(element, note("Loading…"));
    fill(element, await load().catch((error) => problem(error, run)));
  };
  run();
  return element;
}

/**
 * Content that reloads itself. Unchanged elements stay, with their focus, selection, scroll position and handlers,
 * so a handler's subject must show in its element's attributes.
 * @param {(reload: () => Promise<void>) => Promise<Child>} load Its handlers call `reload` after a change.
 * @param {AbortSignal} signal
 */
export function polled(load, signal, everyMs = 2000) {
  const element = div("stack", note("Loading…"));
  let loads = 0;
  const reload = async () => {
    const own = ++loads;
    const fresh = div("stack", await load(reload).catch(problem));
    if (own === loads) keepingFocus(element, () => patchChildren(element, fresh));
  };
  repeat(reload, everyMs, signal);
  return element;
}

/** @param {ChildNode} shown @param {ChildNode} fresh */
function patch(shown, fresh) {
  if (shown.isEqualNode(fresh)) return;
  if (shown.nodeName === "BUTTON" || !shown.cloneNode().isEqualNode(fresh.cloneNode()))
    shown.replaceWith(fresh);
  else patchChildren(shown, fresh);
}

/** @param {ChildNode} shown @param {ChildNode} fresh */
function patchChildren(shown, fresh) {
  const [old, next] = [[...shown.childNodes], [...fresh.childNodes]];
  next.forEach((child, at) => (old[at] ? patch(old[at], child) : shown.appendChild(child)));
  old.slice(next.length).forEach((child) => child.remove());
}

/** @param {HTMLElement} element @param {string} title */
export const titled = (element, title) => Object.assign(element, { title });

/** Buttons of which one is pressed. @param {string[]} names @param {string} first @param {(name: string) => void} pick */
export function tabs(names, first, pick, className = "segments") {
  const select = (name = first) => {
    buttons.forEach((each, at) => (each.ariaPressed = String(names[at] === name)));
    pick(name);
  };
  const buttons = names.map((name) => button(name, () => select(name)));
  select();
  return div(className, buttons);
}

/** @param {string[]} headings @param {Child[][]} rows */
export function table(headings, rows, whenEmpty = "None.") {
  if (rows.length === 0) return div("card empty", whenEmpty);
  const [head, ...body] = [
    headings.map((heading) => h("th", {}, heading)),
    ...rows.map((row) => row.map((cell, at) => h("td", { "data-label": headings[at] }, div("", cell)))),
  ].map((cells) => h("tr", {}, cells));
  return div("card", h("table", {}, h("thead", {}, head), h("tbody", {}, body)));
}

/** @param {string} title @param {Child[]} actions */
export const heading = (title, ...actions) => div("row heading", h("h2", {}, title), div("row", actions));

/** @param {Record<string, Child>} pairs */
export const facts = (pairs) =>
  h(
    "dl",
    {},
    Object.entries(pairs).map(([name, value]) => div("", h("dt", {}, name), h("dd", {}, value))),
  );

/** @param {string} kind @returns {(name: Bytes, revision?: number, label?: string) => HTMLElement} */
const linkTo = (kind) => (name, revision, label) => {
  const params = new URLSearchParams({ [kind]: escaped(name) });
  if (revision) params.set("revision", String(revision));
  return h("a", { href: `#keys?${params}`, class: "mono" }, label ?? brief(name));
};
export const keyLink = linkTo("key");
export const folderLink = linkTo("folder");

/** Its content is built when it is first opened. @param {Child} summary @param {() => Node} build */
export function details(summary, build) {
  const element = h("details", {}, h("summary", {}, summary));
  element.addEventListener("toggle", () => element.append(build()), { once: true });
  return element;
}

/** @param {string} name @param {BlobPart[]} parts */
export function download(name, parts) {
  const href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
