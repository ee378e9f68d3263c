// Recently deleted keys, found by a watch that starts in the past and leaves the puts out.
import { count, get } from "../etcd/kv.js";
import { mayWrite, mayWriteSome, readableSpans } from "../etcd/rights.js";
import { clip, keySpan } from "../etcd/spans.js";
import { repeat, successive } from "../etcd/timing.js";
import { Watch } from "../etcd/watch.js";
import { restore } from "../keys/edit.js";
import { keys, number } from "../text/units.js";
import { andMore, button, div, fill, keyLink, note, problem, table, titled } from "../ui/dom.js";
import { restoreKeys } from "./actions.js";

const FIRST_REVISIONS = 10_000;
const KEPT_DELETIONS = 100;
const SHOWN_KEYS = 5;
const REDRAW_MS = 500;

/** @param {Bytes} prefix @param {Page} page @param {AbortSignal} signal @returns {Promise<Child>} */
export async function deleted(prefix, page, signal) {
  const spans = readableSpans(prefix);
  if (spans.length === 0) return problem("You may not read any key with this prefix.");
  const { revision: now } = await count(spans, 0);
  const [scope, trouble, rows] = [div("row"), div(""), div("deletions")];
  /** The keys that each revision deleted. @type {Map<number, Set<Bytes>>} */
  const deletions = new Map();
  const watching = successive(signal);
  let changed = true;
  /** @param {number} revisions */
  const look = (revisions) => {
    const from = Math.max(1, now - revisions);
    fill(
      scope,
      note(`Since revision ${number(from)}, newest first.`),
      from > 1 && button("Look further back", () => look(revisions * 10)),
    );
    /** @type {import("../etcd/watch.js").Listener} */
    const listener = {
      changes(changes) {
        for (const { key, modified } of changes)
          deletions.set(modified, (deletions.get(modified) ?? new Set()).add(key));
        for (const old of newestFirst().slice(KEPT_DELETIONS)) deletions.delete(old);
        changed = true;
      },
      state: (text) => fill(trouble, text !== "Watching" && note(text)),
      gap: (revision) =>
        fill(scope, note(`Since revision ${number(revision)}, newest first. Older history was compacted.`)),
    };
    new Watch(spans, from, listener, ["NOPUT"]).run(watching());
  };
  const newestFirst = () => [...deletions.keys()].sort((a, b) => b - a);
  const draw = () => {
    if (!changed) return;
    changed = false;
    const lines = newestFirst().map((revision) =>
      rowOf(revision, [...(deletions.get(revision) ?? [])].sort(), prefix, page),
    );
    fill(
      rows,
      table(["Revision", "Deleted", ""], lines, "None found so far. Deletions appear here as they are read."),
      lines.length === KEPT_DELETIONS &&
        note(`The last ${KEPT_DELETIONS} deletions. Open a subfolder to find older ones.`),
    );
  };
  look(FIRST_REVISIONS);
  repeat(draw, REDRAW_MS, signal);
  return [scope, trouble, rows];
}

/** @param {number} revision @param {Bytes[]} names Sorted. @param {Bytes} prefix @param {Page} page */
function rowOf(revision, names, prefix, page) {
  const restoreOne = async () => {
    const old = await get(names[0], revision - 1);
    page.changed(old && (await restore(old)));
  };
  const restoreAll = async () => {
    const spans = clip(readableSpans(prefix), { start: names[0], end: keySpan(names[names.length - 1]).end });
    const { done, report } = await restoreKeys(spans, revision - 1, new Set(names));
    if (report) page.changedFolder(prefix, report, done);
  };
  const allowed = mayWriteSome(prefix) && names.every((key) => mayWrite(keySpan(key)));
  const action =
    names.length === 1 ? button("Restore", restoreOne) : button(`Restore ${keys(names.length)}`, restoreAll);
  return [
    number(revision),
    [
      names.slice(0, SHOWN_KEYS).map((key) => div("", keyLink(key, revision - 1))),
      andMore(names.length - SHOWN_KEYS),
    ],
    allowed && titled(action, `Undo revision ${revision}`),
  ];
}
