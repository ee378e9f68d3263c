// A tree whose folders load when they are opened, with the keyboard behaviour of the ARIA tree pattern.
import { number } from "../text/units.js";
import { div, fill, h, messageOf, note } from "../ui/dom.js";

/** Each level costs a request, and a key may consist of nothing but separators. */
const REVEALED_BYTES = 200;

/** @param {{key: Bytes, v2?: boolean, list?: Lister}} item */
const idOf = (item) => `${item.v2 ? 2 : 3}${item.list ? "d" : "k"}${item.key}`;

export class Tree {
  element = h("div", { class: "tree", role: "tree", "aria-label": "Keys", tabindex: 0 });
  /** Whether a folder is open, by ID. @type {Map<string, boolean>} */
  #open = new Map();
  /** The pages of a folder that were loaded, by ID. @type {Map<string, number>} */
  #pages = new Map();
  #selected = "";
  #revealed = "";
  #generation = 0;

  /** @param {(item: Item) => void} pick */
  constructor(pick) {
    this.pick = pick;
    this.element.onkeydown = (event) => this.#navigate(event);
  }

  /** Marks a key, and opens its folders at the next `show`. @param {Bytes} key */
  reveal(key) {
    [this.#selected, this.#revealed] = [idOf({ key }), key];
    for (const [id, open] of this.#open) if (!open) this.#open.delete(id);
  }

  /** Marks a key among the rows that are shown. @param {Bytes} key Empty for none. */
  select(key, v2 = false) {
    this.#selected = idOf({ key, v2 });
    for (const row of this.#rows())
      if (row.ariaSelected) row.ariaSelected = String(row.dataset.id === this.#selected);
    return this.element.querySelector("[aria-selected=true]") !== null;
  }

  /** Replaces the rows; open folders stay open. @param {Lister} list @param {Promise<Item | undefined>} [extra] A last row. */
  async show(list, extra) {
    const generation = ++this.#generation;
    this.element.ariaBusy = "true";
    const root = div("");
    await this.#load(root, list, "", 1);
    if (generation !== this.#generation) return;
    fill(this.element, root);
    this.element.ariaBusy = null;
    root.querySelector("[aria-selected=true]")?.scrollIntoView({ block: "nearest" });
    const item = await extra;
    if (item) root.after(await this.#node(item));
  }

  /** Appends one page, and the following ones that were loaded before. @param {HTMLElement} group @param {Lister} list @param {string} id @param {number} page */
  async #load(group, list, id, page) {
    /** @param {string} label @param {Lister} next @param {number} nextPage */
    const offer = (label, next, nextPage, tone = "") => {
      const row = h("div", { role: "treeitem", class: `more ${tone}`, tabindex: -1 }, label);
      row.onclick = async () => {
        // The revealed row that follows may be on the next page.
        row.nextSibling?.remove();
        [row.onclick, row.textContent] = [null, "Loading…"];
        if (id) this.#pages.set(id, nextPage);
        await this.#load(group, next, id, nextPage);
        const rows = this.#rows();
        if (document.activeElement === row) (rows[rows.indexOf(row) + 1] ?? this.element).focus();
        row.remove();
      };
      group.append(row);
    };
    try {
      const {
        items,
        next,
        later,
        heading,
        note: label = "Show more…",
        whenEmpty = "No keys.",
      } = await list();
      if (heading && (next || items.length > 0)) group.append(note(heading));
      group.append(...(await Promise.all(items.map((item) => this.#node(item)))));
      if (next && page < (this.#pages.get(id) ?? 1)) await this.#load(group, next, id, page + 1);
      else if (next) {
        const revealed = this.#revealed && (await later?.(this.#revealed));
        offer(label, next, page + 1);
        if (revealed) group.append(await this.#node(revealed));
      } else if (items.length === 0) group.append(note(page === 1 ? whenEmpty : "No more keys."));
    } catch (error) {
      offer(`${messageOf(error)} (retry)`, list, page, "bad retry");
    }
  }

  /** @param {Item} item */
  async #node(item) {
    const id = idOf(item);
    const count = item.count !== undefined && h("small", {}, number(item.count));
    const row = h(
      "div",
      { role: "treeitem", tabindex: -1, title: item.label },
      h("span", {}, item.label),
      count,
    );
    const node = div("node", row);
    const { list } = item;
    if (!list) {
      row.ariaSelected = String(id === this.#selected);
      row.dataset.id = id;
      row.onclick = () => this.pick(item);
      return node;
    }
    /** @param {boolean} open */
    const expand = async (open) => {
      this.#open.set(id, open);
      row.ariaExpanded = String(open);
      row.nextSibling?.remove();
      if (open) await this.#load(node.appendChild(h("div", { role: "group" })), list, id, 1);
      else this.#pages.delete(id);
    };
    row.onclick = () => expand(row.ariaExpanded !== "true");
    if (!item.v2) {
      const label = `Open folder ${item.label}`;
      const open = h("button", { class: "open-folder", tabindex: -1, title: label, "aria-label": label });
      open.onclick = (event) => {
        event.stopPropagation();
        this.pick(item);
      };
      row.append(open);
    }
    await expand(
      this.#open.get(id) ??
        (!item.v2 && item.key.length <= REVEALED_BYTES && this.#revealed.startsWith(item.key)),
    );
    return node;
  }

  #rows() {
    return /** @type {HTMLElement[]} */ ([...this.element.querySelectorAll("[role=treeitem]")]);
  }

  /** @param {KeyboardEvent} event */
  #navigate(event) {
    const rows = this.#rows();
    const row = rows.find((each) => each.contains(document.activeElement)) ?? this.element;
    const at = rows.indexOf(row);
    const parent = row.closest("[role=group]")?.previousSibling;
    const action = {
      ArrowDown: () => rows[at + 1]?.focus(),
      ArrowUp: () => rows[at - 1]?.focus(),
      ArrowRight: () => (row.ariaExpanded === "true" ? rows[at + 1]?.focus() : row.click()),
      ArrowLeft: () =>
        row.ariaExpanded === "true" ? row.click() : rows.find((each) => each === parent)?.focus(),
      Home: () => rows[0]?.focus(),
      End: () => rows.at(-1)?.focus(),
      Enter: () => (row.querySelector("button") ?? row).click(),
      " ": () => row.click(),
    }[event.key];
    if (!action || event.altKey || event.metaKey) return;
    event.preventDefault();
    action();
  }
}
