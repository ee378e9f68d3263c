// The tabs "History" and "Recently deleted" of a folder: its changes, their times and authors, and how to undo them.
import { count, get } from "../etcd/kv.js";
import { mayWrite, mayWriteSome, readableSpans } from "../etcd/rights.js";
import { keySpan } from "../etcd/spans.js";
import { authorsOf, revisionAt, timesOf } from "../etcd/timeline.js";
import { repeat, successive } from "../etcd/timing.js";
import { restore } from "../keys/edit.js";
import { keys, localTime, number, parseLocalTime, timeZone } from "../text/units.js";
import { ask, field, input } from "../ui/dialog.js";
import { andMore, badge, button, div, fill, folderLink, h, keyLink, note, table, titled } from "../ui/dom.js";
import { undelete } from "./actions.js";
import { Changes } from "./changes.js";
import { mayRestore, restoreFolder } from "./restore.js";

/** @import {Row} from "./changes.js" */

const REDRAW_MS = 500;
const TONES = { created: "good", updated: "", deleted: "bad" };

/** @param {Bytes} prefix @param {Page} page @param {AbortSignal} signal @returns {Promise<Child>} */
export async function history(prefix, page, signal) {
  /** @param {number} revision */
  const restoreTo = async (revision) => report(prefix, page, await restoreFolder(prefix, revision));
  const byTime = async () => {
    const revision = await askForTime();
    if (revision) await restoreTo(revision);
  };
  const allowed = mayRestore(prefix);
  /** @param {Row} row @param {number} oldest */
  const actions = ({ revision }, oldest) =>
    allowed &&
    revision > oldest &&
    titled(
      button("Restore to before", () => restoreTo(revision - 1)),
      `Restore the folder to revision ${revision - 1}`,
    );
  const hint = mayWriteSome(prefix) && note("Only a folder whose name ends in / : or . can be restored.");
  return changeList(prefix, [], page, actions, allowed ? button("Restore to a time", byTime) : hint, signal);
}

/** @param {Bytes} prefix @param {Page} page @param {AbortSignal} signal @returns {Promise<Child>} */
export function deletions(prefix, page, signal) {
  /** @param {Row} row @param {number} oldest */
  const actions = ({ revision, count, keys: first }, oldest) => {
    const restoreOne = async () => {
      const old = await get(first[0].key, revision - 1);
      page.changed(old && (await restore(old)));
    };
    const restoreAll = async () => report(prefix, page, await undelete(readableSpans(prefix), revision));
    const action = count === 1 ? button("Restore", restoreOne) : button(`Restore ${keys(count)}`, restoreAll);
    const allowed = revision > oldest && first.every(({ key }) => mayWrite(keySpan(key)));
    return allowed && titled(action, `Undo revision ${revision}`);
  };
  return changeList(prefix, ["NOPUT"], page, actions, false, signal);
}

/** @param {Bytes} prefix @param {Page} page @param {import("./actions.js").Result} result */
function report(prefix, page, { report, done }) {
  if (report) page.changedFolder(prefix, report, done);
}

/** Resolves to the revision at a time that the user enters, or to 0. */
async function askForTime() {
  const time = input("Time", {
    type: "datetime-local",
    step: 1,
    min: "1970-01-01T00:00",
    max: "9999-12-31T00:00",
    required: true,
    value: localTime(Date.now()),
  });
  let revision = 0;
  const found = await ask(
    { title: "Restore to a time", verb: "Preview" },
    field(time, `In the zone ${timeZone()}.`),
    async () => {
      revision = await revisionAt(parseLocalTime(time.value));
    },
  );
  return found ? revision : 0;
}

/**
 * @param {Bytes} prefix @param {"NOPUT"[]} filters @param {Page} page
 * @param {(row: Row, oldest: number) => Child} actions Of a row, given the oldest revision that can be read.
 * @param {Child} tools @param {AbortSignal} signal
 */
async function changeList(prefix, filters, page, actions, tools, signal) {
  const spans = readableSpans(prefix);
  const { revision: now } = await count(spans, page.revision);
  const [scope, rows] = [div("row"), div("changes")];
  const showing = successive(signal);
  const newest = page.revision || Infinity;
  /** @param {number} until */
  const show = (until) => {
    const shown = showing();
    const changes = new Changes(spans, filters, now, until, shown);
    const draw = async () => {
      // The rows of a busy folder stay in place while the user aims at a button.
      if (!changes.changed || rows.querySelector("button:hover")) return;
      changes.changed = false;
      const { since, oldest, trouble } = changes;
      const listed = changes.newestFirst();
      const [times, authors] = await Promise.all([
        timesOf(listed.map(({ revision }) => revision)),
        authorsOf(listed.map(({ revision, keys }) => [revision, keys[0].key])),
      ]);
      if (shown.aborted) return;
      const bounds =
        until === Infinity
          ? `Since revision ${number(since)}`
          : `Revisions ${number(since)} to ${number(until)}`;
      fill(
        scope,
        note(`${bounds}, newest first.`, since > 1 && since <= oldest && " Older history was compacted."),
        until < newest && button("Newest changes", () => show(newest)),
        since > oldest && button("Older changes", () => show(since - 1)),
        trouble && badge(trouble, "bad"),
      );
      const lines = listed.map((row) => [
        ...cellsOf(row, prefix, times.get(row.revision)),
        ...(authors.size > 0 ? [authors.get(row.revision) ?? note("unknown")] : []),
        actions(row, oldest),
      ]);
      const headings = [
        `Time (${timeZone()})`,
        "Revision",
        "Keys",
        ...(authors.size > 0 ? ["Author"] : []),
        "",
      ];
      fill(rows, table(headings, lines, "None found so far. Changes appear here as they are read."));
    };
    repeat(draw, REDRAW_MS, shown);
  };
  show(newest);
  return [div("row heading", scope, tools), rows];
}

/** @param {Row} row @param {Bytes} prefix @param {number} [time] */
function cellsOf({ revision, count, keys }, prefix, time) {
  const lines = keys.map(({ key, kind }) =>
    div("", badge(kind, TONES[kind]), " ", keyLink(key, kind === "deleted" ? revision - 1 : revision)),
  );
  return [
    h("time", { class: time ? "" : "note" }, localTime(time)),
    titled(folderLink(prefix, revision, number(revision)), `Show the folder at revision ${revision}`),
    [lines, andMore(count - keys.length)],
  ];
}
