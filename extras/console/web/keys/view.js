// The page of keys: search and tree beside the open key. Its state is in the URL, so it can be linked to.
import { setAddress } from "../access/address.js";
import { range } from "../etcd/kv.js";
import { FORBIDDEN_PREFIX, loadRights, mayReadAll, mayWriteSome, readableSpans } from "../etcd/rights.js";
import { keySpan } from "../etcd/spans.js";
import { timeOf } from "../etcd/timeline.js";
import { pause, successive } from "../etcd/timing.js";
import { escaped, unescaped } from "../text/bytes.js";
import { localTime, number } from "../text/units.js";
import { choice, field, input } from "../ui/dialog.js";
import { button, div, fill, h, loading, messageOf, note } from "../ui/dom.js";
import { keyDetail } from "./detail.js";
import { edit } from "./edit.js";
import { children, search } from "./listing.js";
import { Tree } from "./tree.js";
import { v2Detail, v2Root } from "./v2.js";

const TYPING_MS = 250;
const RECOUNT_MS = 4000;
/** Looking for new keys visits every key, so a larger store is searched less often. */
const VISITED_KEYS = 100_000;

/** @type {View} */
export function keysView(params, signal, onAddress) {
  const page = new KeysPage(signal);
  page.follow(params);
  onAddress((next) => page.follow(next));
  return page.element;
}

/** What is open beside the tree; an empty key that is no folder is nothing. @typedef {{key: Bytes, folder?: boolean, v2?: boolean}} Subject */

class KeysPage {
  query = input("Search", { type: "search", placeholder: "Search  /" });
  mode = choice("Search by", ["Prefix", "Name", "Value"]);
  separator = input("Separator", { size: 2 });
  revisionInput = input("At revision", { type: "number", min: 1, placeholder: "now" });
  tree = new Tree((item) => this.open({ key: item.key, v2: item.v2, folder: Boolean(item.list) }));
  detail = h("section", { class: "detail stack" });
  past = div("banner");
  outdated = div("banner");
  /** @type {Subject} */
  subject = { key: "" };
  revision = 0;
  listed = "";
  tab = "";

  /** @param {AbortSignal} signal */
  constructor(signal) {
    this.signal = signal;
    this.listing = successive(signal);
    this.opened = successive(signal);
    let typing = 0;
    this.query.oninput =
      this.mode.onchange =
      this.separator.oninput =
        () => {
          clearTimeout(typing);
          this.remember("replaceState");
          typing = setTimeout(() => this.list(), TYPING_MS);
        };
    this.query.onkeydown = ({ key }) => {
      if (key === "ArrowDown" || key === "Enter") this.tree.element.focus();
    };
    this.revisionInput.onchange = () => {
      if (this.revisionInput.reportValidity()) this.travel(Number(this.revisionInput.value));
    };
    const prefix = () => (this.subject.folder ? this.subject.key : "");
    const create = button("New key", async () => this.changed(await edit(undefined, prefix())), "primary");
    const settings = div(
      "row settings",
      field(this.separator),
      field(this.revisionInput),
      button("Overview", () => this.open({ key: "", folder: true })),
      button("Refresh", () => loadRights().finally(() => this.refresh())),
    );
    const side = h(
      "aside",
      {},
      div("row search", this.query, this.mode, mayWriteSome() && create),
      this.tree.element,
      this.outdated,
      settings,
    );
    this.element = div("keys", this.past, side, this.detail);
  }

  /** Shows what an address names. @param {URLSearchParams} params */
  follow(params) {
    const before = this.listed;
    this.query.value = params.get("search") ?? "";
    this.mode.value = params.get("by") ?? "Prefix";
    this.separator.value = params.get("separator") ?? "/";
    const folder = params.get("folder");
    this.subject = {
      key: unescaped(folder ?? params.get("key") ?? ""),
      folder: folder !== null,
      v2: params.has("v2"),
    };
    this.revision = Math.max(0, Math.trunc(Number(params.get("revision")))) || 0;
    this.tab = "";
    const unlisted = !this.show();
    if (unlisted && !this.subject.v2) this.tree.reveal(this.subject.key);
    if (unlisted || before !== this.listingState()) this.list();
  }

  /** What the rows of the tree depend on. */
  listingState() {
    return JSON.stringify([this.query.value, this.mode.value, this.separator.value, this.revision]);
  }

  /** Opens something, as a new entry of the browser's history. @param {Subject} subject */
  open(subject, revision = this.revision) {
    if (subject.key !== this.subject.key) this.tab = "";
    [this.subject, this.revision] = [subject, revision];
    this.remember("pushState");
    this.show();
  }

  /** @param {number} revision 0 is now. */
  travel(revision) {
    this.open(this.subject, revision);
    this.list();
  }

  refresh() {
    // An open key follows its changes by itself.
    if (this.subject.folder || this.subject.v2) this.show();
    this.list();
  }

  /** Shows the present state of a key that was written. @param {Bytes} [key] */
  changed(key) {
    if (!key) return;
    this.tree.reveal(key);
    this.open({ key }, 0);
    this.list();
  }

  /** The same for a folder. @param {Bytes} key @param {string} report */
  changedFolder(key, report, done = false) {
    this.tree.reveal(key);
    this.open({ key, folder: true }, 0);
    this.detail.prepend(h("div", { class: done ? "banner good" : "banner", role: "status" }, report));
    this.list();
  }

  list() {
    const signal = this.listing();
    const [text, mode, revision] = [unescaped(this.query.value), this.mode.value, this.revision];
    const list = async () => {
      const scope = { spans: readableSpans(), separator: unescaped(this.separator.value), revision };
      if (!revision)
        await onKeysChange(scope.spans, signal, () =>
          fill(this.outdated, "Keys were added or removed. Refresh to see them."),
        );
      const scan = search(scope, { text, values: mode === "Value", signal });
      const whenEmpty = whyEmpty(text, mode === "Prefix" ? text : "");
      if (text && mode !== "Prefix") return { ...(await scan()), whenEmpty };
      const page = await children(scope, text, 0)();
      if (!text || page.items.length > 0 || page.next) return { ...page, whenEmpty };
      const none = `No key ${mayReadAll(text) ? "" : "that you may read "}begins with this.`;
      return { ...(await scan()), whenEmpty, heading: `${none} Names that contain it:` };
    };
    fill(this.outdated);
    this.tree.show(list, text || revision ? undefined : v2Root());
    this.listed = this.listingState();
  }

  /** Draws the subject, and returns whether the tree needs no further rows to show it. */
  show() {
    const { subject, revision } = this;
    const { key, folder, v2 } = subject;
    this.revisionInput.value = String(revision || "");
    fill(this.past, revision > 0 && [describePast(revision), button("Back to now", () => this.travel(0))]);
    const signal = this.opened();
    const separator = unescaped(this.separator.value);
    const openFolder = async () =>
      (await import("../folders/view.js")).folderDetail(key, separator, this, signal);
    this.element.classList.toggle("open", Boolean(key || folder));
    if (!key && !folder) fill(this.detail, welcome());
    else
      fill(
        this.detail,
        button("‹ All keys", () => this.open({ key: "" }), "back"),
        folder ? loading(openFolder) : v2 ? v2Detail(key) : keyDetail(key, this, signal),
      );
    return this.tree.select(folder ? "" : key, v2) || folder || !key;
  }

  /** @param {"pushState" | "replaceState"} how */
  remember(how) {
    const { key, folder, v2 } = this.subject;
    const params = new URLSearchParams();
    if (key || folder) params.set(folder ? "folder" : "key", escaped(key));
    if (v2) params.set("v2", "");
    if (this.revision) params.set("revision", String(this.revision));
    if (this.query.value) params.set("search", this.query.value);
    if (this.mode.value !== "Prefix") params.set("by", this.mode.value);
    if (this.separator.value !== "/") params.set("separator", this.separator.value);
    const hash = params.size ? `#keys?${params}` : "#keys";
    if (!this.signal.aborted && hash !== location.hash) setAddress(how, hash);
  }
}

/** What an empty result means. @param {Bytes} text The search. @param {Bytes} prefix Where it has looked. */
function whyEmpty(text, prefix) {
  if (readableSpans(prefix).length === 0) return prefix ? FORBIDDEN_PREFIX : "You may not read any key.";
  const hint = /[a-z\x80-\xff]/i.test(text) ? " Search is case-sensitive." : "";
  return (mayReadAll(prefix) ? "No keys." : "No keys among those that you may read.") + hint;
}

/** Says what the page shows, once the member has confirmed that it has the revision. @param {number} revision */
function describePast(revision) {
  const element = h("span", {}, `Revision ${number(revision)}.`);
  const probe = readableSpans()[0]?.start;
  const describe = async () => {
    await range(keySpan(probe), { revision, count_only: true });
    fill(element, `The keys as they were at revision ${number(revision)}`);
    const time = await timeOf(revision);
    element.append(time ? `, at ${localTime(time)}.` : ", whose time is unknown.");
  };
  const retry = button("Retry", () => attempt(), "retry");
  const attempt = () =>
    describe().catch((error) => fill(element, `Revision ${number(revision)}. ${messageOf(error)} `, retry));
  if (probe) attempt();
  return element;
}

/**
 * Calls back once when keys have been added or removed. A watch would cost the member work for every write.
 * If the number of keys is the same, keys can have been removed only if others were created.
 * @param {Span[]} spans @param {AbortSignal} signal @param {() => void} changed
 */
async function onKeysChange(spans, signal, changed) {
  /** @param {object} options */
  const read = (options) => Promise.all(spans.map((span) => range(span, options)));
  const first = await read({ count_only: true });
  const every = Math.ceil((first.reduce((sum, { count }) => sum + count, 0) + 1) / VISITED_KEYS);
  let [polls, searched] = [0, first[0]?.revision];
  const differs = async () => {
    const now = await read({ count_only: true });
    if (now.some(({ count }, at) => count !== first[at].count)) return true;
    if (++polls % every > 0 || now[0]?.revision === searched) return false;
    const created = await read({ keys_only: true, limit: 1, min_create_revision: searched + 1 });
    searched = now[0].revision;
    return created.some(({ entries }) => entries.length > 0);
  };
  const poll = async () => {
    // The frame reports a lost connection.
    do await pause(RECOUNT_MS);
    while (!signal.aborted && !(await differs().catch(() => false)));
    if (!signal.aborted) changed();
  };
  poll();
}

function welcome() {
  const keys = (names = "") => names.split(" ").map((name) => h("kbd", {}, name));
  return div(
    "welcome",
    h("h2", {}, "Pick a key to see its value and history"),
    note(keys("/"), " search · ", keys("↑ ↓ ← →"), " walk the tree · ", keys("Enter"), " open"),
    note("The ⋯ of a folder has its sizes, history, export and import."),
  );
}
