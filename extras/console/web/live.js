// Changes as they happen. A pause only holds back the rows, and the feed of the last prefix outlives a visit.
import { session } from "./etcd/gateway.js";
import { FORBIDDEN_PREFIX, readableSpans } from "./etcd/rights.js";
import { timesOf } from "./etcd/timeline.js";
import { repeat } from "./etcd/timing.js";
import { Watch } from "./etcd/watch.js";
import { isKubernetes, summary } from "./keys/kubernetes.js";
import { valueView } from "./keys/value.js";
import { unescaped } from "./text/bytes.js";
import { localTime, number } from "./text/units.js";
import { searchForm } from "./ui/dialog.js";
import { badge, button, code, details, div, fill, h, keyLink, note, problem } from "./ui/dom.js";

const KEPT_ROWS = 200;
const REDRAW_MS = 250;
const GAPS = {
  compacted: "Changes may be missing: the history was compacted while this page was not watching.",
  replaced: "Changes may be missing: the cluster went back to an earlier revision, as after a restore.",
};

/** @type {View} */
export function liveView(params, signal) {
  const prefix = params.get("prefix") ?? "";
  const form = searchForm("live", "Prefix", "Filter", "Only keys that start with…", prefix);
  const spans = readableSpans(unescaped(prefix));
  if (spans.length === 0) return div("page stack", form, problem(FORBIDDEN_PREFIX));
  const kept = session.kept.get("live");
  const feed = kept instanceof Feed && kept.id === JSON.stringify(spans) ? kept : new Feed(spans);
  session.kept.set("live", feed);
  return div("page stack", form, feed.run(signal));
}

class Feed {
  rows = div("card feed");
  state = div("");
  gap = div("");
  counter = note();
  toggle = button("Pause", () => this.pause(!this.paused));
  /** Changes whose times are not looked up yet. @type {Change[]} */
  arrived = [];
  /** Changes that are not drawn yet. @type {(Change & {time?: number})[]} */
  waiting = [];
  total = 0;
  paused = false;
  connection = "";

  /** @param {Span[]} spans */
  constructor(spans) {
    this.id = JSON.stringify(spans);
    this.watch = new Watch(spans, 0, {
      changes: (changes) => {
        this.total += changes.length;
        this.arrived = this.arrived.concat(changes).slice(-KEPT_ROWS);
      },
      state: (text) => this.showState(text),
      gap: (_, cause) => fill(this.gap, problem(GAPS[cause])),
    });
  }

  /** Continues after the last change that it has received. @param {AbortSignal} signal */
  run(signal) {
    this.showState("");
    this.watch.run(signal);
    repeat(() => this.draw(), REDRAW_MS, signal);
    const title = div("row", h("h2", {}, "Changes"), this.state, this.counter);
    return [div("row heading", title, this.toggle), this.gap, this.rows];
  }

  /** @param {boolean} paused */
  pause(paused) {
    this.paused = paused;
    this.toggle.textContent = paused ? "Resume" : "Pause";
    this.showState(this.connection);
  }

  /** @param {string} connection */
  showState(connection) {
    this.connection = connection;
    const watching = connection && badge(connection, connection === "Watching" ? "good" : "bad");
    fill(this.state, this.paused ? badge("Paused", "warn") : watching);
  }

  /**
   * Takes the times from the member, because a change can arrive long after it was made. This goes on during a
   * pause, since a compaction drops the times.
   */
  async lookUpTimes() {
    const changes = this.arrived.splice(0);
    const times = await timesOf(changes.map(({ modified }) => modified));
    const timed = changes.map((change) => ({ ...change, time: times.get(change.modified) }));
    this.waiting = this.waiting.concat(timed).slice(-KEPT_ROWS);
  }

  async draw() {
    await this.lookUpTimes();
    if (this.paused || this.waiting.length === 0) return;
    const { rows, total } = this;
    rows.prepend(...this.waiting.splice(0).reverse().map(rowOf));
    while (rows.childElementCount > KEPT_ROWS) rows.lastChild?.remove();
    fill(this.counter, `${number(total)} received`, total > KEPT_ROWS && `, the last ${KEPT_ROWS} shown`);
  }
}

/** @param {Change & {time?: number}} change */
function rowOf({ key, value, version, modified, deleted, time }) {
  const kind = deleted
    ? badge("deleted", "bad")
    : version === 1
      ? badge("created", "good")
      : badge("updated");
  const text = code(summary(value));
  return div(
    "",
    h("time", { class: "note", title: localTime(time) }, localTime(time).slice(-8)),
    note(`rev ${number(modified)}`),
    kind,
    keyLink(key, deleted ? modified - 1 : 0),
    // An object is decoded when it is opened, so that a busy cluster is not asked for each event.
    isKubernetes(value) ? details(text, () => div("stack", valueView(value))) : text,
  );
}
