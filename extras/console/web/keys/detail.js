// The open key: its facts, value and history, kept current by a watch.
import { range, reads } from "../etcd/kv.js";
import { timeLeft } from "../etcd/leases.js";
import { mayWrite, mayWriteSome } from "../etcd/rights.js";
import { keySpan } from "../etcd/spans.js";
import { repeat, successive } from "../etcd/timing.js";
import { Watch } from "../etcd/watch.js";
import { brief } from "../text/bytes.js";
import { duration, hexId, number, size } from "../text/units.js";
import { badge, button, div, facts, fill, h, keepingFocus, loading, note, polled, tabs } from "../ui/dom.js";
import { copy, destroy, edit, restore } from "./edit.js";
import { History } from "./history.js";
import { valueView } from "./value.js";

const REDRAW_MS = 250;

/** @param {Bytes} key @param {Page} page @param {AbortSignal} signal */
export function keyDetail(key, page, signal) {
  const actions = div("row");
  const body = loading(async () => {
    const { entries, revision: now } = await range(keySpan(key), { revision: page.revision });
    const revision = page.revision || now;
    let entry = entries.at(0);
    /** Outlives a deletion, so the history can still be shown. */
    let lastSeen = entry;
    let [tab, news, stale] = ["Value", "", true];
    const [drawn, opened] = [successive(signal), successive(signal)];
    const position = { format: "", page: 0 };
    const [summary, content, state, update] = [
      div(""),
      div("stack"),
      div(""),
      h("div", { role: "status", class: "row" }),
    ];
    /** Actions apply to the version on the screen. */
    let shown = entry;
    const showTab = (name = tab) => {
      [tab, shown] = [name, lastSeen];
      fill(update, news && badge(news, "warn"));
      const history = new History(key, page, opened());
      if (tab === "History")
        fill(content, lastSeen ? history.from(lastSeen) : history.deletedBefore(revision + 1));
      else
        fill(
          content,
          entry ? valueView(entry.value, position) : div("card empty", "This key does not exist."),
        );
    };
    const buttons = actionsOf(key, () => shown, page);
    const draw = () => {
      if (!stale) return;
      stale = false;
      const until = drawn();
      const present = Boolean(entry && !page.revision);
      keepingFocus(actions, () =>
        buttons.forEach((each, at) => (each.hidden = !lastSeen || (at === 0) === present)),
      );
      fill(summary, entry && factsOf(entry, page.revision > 0, until));
      if (news && tab === "Value") showTab();
      // The history stays as it is while it is being read.
      else if (news)
        fill(update, badge(news, "warn"), shown !== lastSeen && button("Show it", () => showTab()));
    };
    // A learner serves no watches.
    if (!page.revision && !reads.learner) {
      new Watch([keySpan(key)], revision + 1, {
        changes(changes) {
          const last = changes[changes.length - 1];
          entry = last.deleted ? undefined : last;
          lastSeen = changes.findLast((change) => !change.deleted) ?? lastSeen;
          news = `${last.deleted ? "Deleted" : "Updated"} at revision ${number(last.modified)}`;
          stale = true;
        },
        state: (text) => fill(state, badge(text, text === "Watching" ? "good" : "bad")),
        gap: () => page.changed(key),
      }).run(signal);
    }
    fill(actions, buttons);
    repeat(draw, REDRAW_MS, signal);
    return [
      summary,
      div("row ruled", tabs(["Value", "History"], tab, showTab, "tabs"), update, state),
      content,
    ];
  });
  return [div("row heading", h("h1", {}, brief(key, 2000)), actions), body];
}

/** First the action for a past or deleted key, then those for a present one. @param {Bytes} key @param {() => Entry | undefined} current @param {Page} page */
function actionsOf(key, current, page) {
  /** @param {string} label @param {(entry: Entry) => Promise<Bytes | undefined>} run */
  const action = (label, run, className = "") => {
    const click = async (entry = current()) => page.changed(entry && (await run(entry)));
    return button(label, click, className);
  };
  const copying = action("Copy", (entry) => copy(entry, "Copy"));
  if (!mayWrite(keySpan(key))) return mayWriteSome() ? [div(""), copying] : [];
  return [
    action("Restore", restore),
    action("Edit", edit),
    action("Rename", (entry) => copy(entry, "Rename")),
    copying,
    // The deleted key stays open, so it can be restored.
    action(
      "Delete",
      async (entry) => {
        if (await destroy(entry)) page.list();
        return undefined;
      },
      "danger",
    ),
  ];
}

/** @param {Entry} entry @param {boolean} past @param {AbortSignal} signal */
function factsOf({ value, version, created, modified, lease }, past, signal) {
  const left = async () => !reads.local && note(`${duration(await timeLeft(lease))} left`);
  const link = h("a", { href: `#leases?find=${hexId(lease)}`, class: "mono" }, hexId(lease));
  return facts({
    Size: size(value.length),
    Version: number(version),
    Created: `rev ${number(created)}`,
    Modified: `rev ${number(modified)}`,
    Lease: lease === "0" ? "none" : div("row", link, !past && polled(left, signal)),
  });
}
