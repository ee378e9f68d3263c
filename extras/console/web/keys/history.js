// The versions of a key, newest first.
//
// Each is found by reading just before the revision of its successor. A read cannot cross a deletion, so a watch
// from the oldest revision finds the deletions. Such a watch does not say when it has caught up.
import { isRefusal } from "../etcd/gateway.js";
import { get } from "../etcd/kv.js";
import { mayWrite } from "../etcd/rights.js";
import { keySpan } from "../etcd/spans.js";
import { authorsOf, timeOf } from "../etcd/timeline.js";
import { repeat } from "../etcd/timing.js";
import { Watch } from "../etcd/watch.js";
import { localTime, number } from "../text/units.js";
import { button, div, fill, heading, loading, note } from "../ui/dom.js";
import { compare } from "./compare.js";
import { restore } from "./edit.js";

const PAGE_VERSIONS = 5;
const REDRAW_MS = 250;
const COMPACTED = "Older versions were compacted.";

/** The version that a change has replaced, unless it was compacted. @param {Bytes} key @param {number} revision Of the change. */
async function predecessor(key, revision) {
  try {
    return await get(key, revision - 1);
  } catch (error) {
    if (isRefusal(error, /compacted/)) return undefined;
    throw error;
  }
}

/** When a change was made, and by whom. @param {Bytes} key @param {number} revision */
function changeNote(key, revision) {
  const element = note();
  Promise.all([timeOf(revision), authorsOf([[revision, key]])]).then(([time, authors]) => {
    const author = authors.get(revision);
    fill(element, time ? localTime(time) : "Time unknown", author && `, ${author}`);
  });
  return element;
}

export class History {
  /** The revisions that deleted the key, in order. It is watched only once they are needed. @type {number[] | undefined} */
  #deletions;
  #compacted = false;

  /** @param {Bytes} key @param {Page} page @param {AbortSignal} signal */
  constructor(key, page, signal) {
    this.key = key;
    this.page = page;
    this.signal = signal;
  }

  /** A version and those before it. @param {Entry} entry @returns {HTMLElement} */
  from(entry, latest = entry, left = PAGE_VERSIONS) {
    return loading(async () => {
      const { key, version, modified, value } = entry;
      const older = version > 1 ? await predecessor(key, modified) : undefined;
      const before = older ? `Revision ${number(older.modified)}` : version > 1 ? "Compacted" : "No key";
      const diff = compare([before, older?.value ?? ""], [`Revision ${number(modified)}`, value]);
      const rest = older
        ? this.#more(older, latest, left)
        : version > 1
          ? note(COMPACTED)
          : this.deletedBefore(modified, latest, left);
      return [this.#heading(entry, latest), diff, rest];
    });
  }

  /** The last deletion before a revision, and the versions before it. @param {number} revision @param {Entry} [latest] */
  deletedBefore(revision, latest, left = PAGE_VERSIONS) {
    const deletions = (this.#deletions ??= this.#watchDeletions());
    const element = div("stack");
    /** @param {number} deletion */
    const load = async (deletion) => {
      const older = await predecessor(this.key, deletion);
      return [
        heading(`Deleted at revision ${number(deletion)}`, changeNote(this.key, deletion)),
        older ? this.#more(older, latest ?? older, left) : note(COMPACTED),
      ];
    };
    /** @type {number | string | undefined} */
    let shown;
    const draw = () => {
      const found =
        deletions.findLast((each) => each < revision) ??
        (this.#compacted ? "Any older versions were compacted." : "No older version has been found.");
      if (found !== shown)
        fill(element, typeof found === "string" ? note(found) : loading(() => load(found)));
      shown = found;
    };
    repeat(draw, REDRAW_MS, this.signal);
    return element;
  }

  #watchDeletions() {
    /** @type {number[]} */
    const deletions = [];
    /** @type {import("../etcd/watch.js").Listener} */
    const listener = {
      changes: (changes) => changes.forEach(({ modified }) => deletions.push(modified)),
      // The key's own watch shows the state of the connection.
      state: () => {},
      gap: () => (this.#compacted = true),
    };
    new Watch([keySpan(this.key)], 1, listener, ["NOPUT"]).run(this.signal);
    return deletions;
  }

  /** @param {Entry} older @param {Entry} latest @param {number} left */
  #more(older, latest, left) {
    if (left > 1) return this.from(older, latest, left - 1);
    const more = div(
      "",
      button("Older versions", () => more.replaceWith(this.from(older, latest))),
    );
    return more;
  }

  /** @param {Entry} entry @param {Entry} latest */
  #heading(entry, latest) {
    const { page } = this;
    return heading(
      `Version ${number(entry.version)}`,
      changeNote(entry.key, entry.modified),
      button(`Tree at ${number(entry.modified)}`, () => page.travel(entry.modified)),
      mayWrite(keySpan(entry.key)) &&
        button(`Restore version ${number(entry.version)}`, async () =>
          page.changed(await restore(entry, latest)),
        ),
    );
  }
}
