// The latest changes to a folder, grouped by revision.
//
// etcd reads history only forwards, through a watch, which does not say when it has caught up. So the list replays
// from the oldest revision, keeps the newest rows, and is redrawn as they arrive. When a busy folder has cost too
// much, a second watch probes the later half of the revisions that remain. The replay skips to that half only if the
// probe finds a change there, because the folder may have been quiet since.
import { bytesOf } from "../etcd/kv.js";
import { successive } from "../etcd/timing.js";
import { Watch } from "../etcd/watch.js";

const KEPT_REVISIONS = 100;
const KEPT_KEYS = 5;
const REPLAYED_REVISIONS = 2000;
const REPLAYED_BYTES = 16 << 20;
/** A probe that finds nothing for this long gives up. That only makes the replay longer. */
const PROBE_MS = 1000;

/** @typedef {"created" | "updated" | "deleted"} Kind */
/** The first of the `count` keys that a revision has changed. @typedef {{revision: number, count: number, keys: {key: Bytes, kind: Kind}[]}} Row */

export class Changes {
  /** @type {Map<number, Row>} */
  #rows = new Map();
  #cost = { revisions: 0, bytes: 0 };
  /** The revision that the replay has reached. */
  #reached = 0;
  /** The start of the last probe that found nothing. */
  #quietFrom = Infinity;
  #isProbing = false;
  /** The rows are complete from this revision on. */
  since = 1;
  /** The oldest revision that has not been compacted. */
  oldest = 1;
  /** Why the watch is not connected. */
  trouble = "";
  /** Whether the list has to be redrawn. */
  changed = true;

  /**
   * @param {Span[]} spans @param {"NOPUT"[]} filters @param {number} now The current revision.
   * @param {number} until The last revision to list; `Infinity` follows new changes. @param {AbortSignal} signal
   */
  constructor(spans, filters, now, until, signal) {
    this.spans = spans;
    this.filters = filters;
    this.until = until;
    this.end = Math.min(now, until);
    this.signal = signal;
    this.watching = successive(signal);
    this.#replay(1);
  }

  newestFirst() {
    return [...this.#rows.values()].sort((a, b) => b.revision - a.revision);
  }

  /** @param {number} from */
  #replay(from) {
    this.#rows.clear();
    this.#cost = { revisions: 0, bytes: 0 };
    this.since = this.#reached = from;
    /** @type {import("../etcd/watch.js").Listener} */
    const listener = {
      changes: (changes) => this.#add(changes),
      state: (text) => Object.assign(this, { trouble: text === "Watching" ? "" : text, changed: true }),
      gap: (revision, cause) => {
        this.changed = true;
        if (cause === "replaced") {
          Object.assign(this, { oldest: 1, end: revision - 1 });
          return this.#replay(1);
        }
        this.oldest = revision;
        this.#dropBefore(revision);
      },
    };
    new Watch(this.spans, from, listener, this.filters).run(this.watching());
  }

  /** @param {number} revision */
  #dropBefore(revision) {
    this.since = Math.max(this.since, revision);
    for (const old of this.#rows.keys()) if (old < this.since) this.#rows.delete(old);
  }

  /** @param {Change[]} changes */
  #add(changes) {
    this.changed = true;
    for (const change of changes) {
      const { key, modified: revision, deleted, version } = change;
      if (revision < this.since || revision > this.until) continue;
      const row = this.#rows.get(revision) ?? { revision, count: 0, keys: [] };
      this.#rows.set(revision, row);
      if (row.count === 0) this.#cost.revisions++;
      this.#cost.bytes += bytesOf(change);
      if (row.count++ < KEPT_KEYS)
        row.keys.push({ key, kind: deleted ? "deleted" : version === 1 ? "created" : "updated" });
    }
    const dropped = this.newestFirst().at(KEPT_REVISIONS);
    if (dropped) this.#dropBefore(dropped.revision + 1);
    this.#reached = changes[changes.length - 1].modified;
    const costly = this.#cost.revisions > REPLAYED_REVISIONS || this.#cost.bytes > REPLAYED_BYTES;
    // The watches of several spans advance separately, so only a single one can be ended early.
    if (this.#reached > this.until && this.spans.length === 1) this.watching();
    else if (costly && !this.#isProbing) this.#skipAhead();
  }

  async #skipAhead() {
    // The replay can pass that revision if the probe was merely slow.
    const limit = this.#reached < this.#quietFrom ? Math.min(this.end, this.#quietFrom) : this.end;
    if (limit - this.#reached <= 2 * KEPT_REVISIONS) return;
    const middle = Math.ceil((this.#reached + limit) / 2);
    this.#isProbing = true;
    const hasChanges = await this.#probe(middle);
    this.#isProbing = false;
    if (!hasChanges) this.#quietFrom = middle;
    else if (this.#reached < middle && !this.signal.aborted) this.#replay(middle);
  }

  /** Resolves to true once it has seen a change between `from` and the end. @param {number} from @returns {Promise<boolean>} */
  #probe(from) {
    const found = new AbortController();
    const signal = AbortSignal.any([this.signal, found.signal, AbortSignal.timeout(PROBE_MS)]);
    /** @type {import("../etcd/watch.js").Listener} */
    const listener = {
      changes: ([first]) => first.modified <= this.end && found.abort(),
      // The replay reports these.
      state: () => {},
      gap: () => {},
    };
    new Watch(this.spans, from, listener, this.filters).run(signal);
    return new Promise((resolve) => signal.addEventListener("abort", () => resolve(found.signal.aborted)));
  }
}
