// A watch that resumes where it stopped, after a lost connection or a hidden tab.
import { NEEDS_LOGIN, Refusal, stream } from "./gateway.js";
import { count, entryOf, reads } from "./kv.js";
import { toWire } from "./spans.js";
import { repeat } from "./timing.js";

const RETRY_MS = 1000;
/** The events of a revision are taken to have arrived when the watch has stayed connected for this long after it. */
const SETTLE_MS = 2000;

/**
 * @typedef {object} Listener
 * @property {(changes: Change[]) => void} changes
 * @property {(state: string) => void} state
 * @property {(revision: number, cause: "compacted" | "replaced") => void} gap Changes before `revision` may be
 *   missing. The history was replaced if the cluster was restored from an older snapshot.
 */

export class Watch {
  /** A revision whose events have arrived, although a quiet watch gets no message that says so. It only excuses a gap. */
  #settled = 0;

  /**
   * @param {Span[]} spans @param {number} from The first revision; 0 is now. @param {Listener} listener
   * @param {"NOPUT"[]} filters
   */
  constructor(spans, from, listener, filters = []) {
    this.filters = filters;
    this.cursors = spans.map((span) => ({ span, from }));
    this.listener = listener;
  }

  /** Delivers changes until `signal` aborts. @param {AbortSignal} signal */
  run(signal) {
    const attempt = async () => {
      // Browsers open six HTTP/1 connections to a host for all tabs together, so hidden tabs give theirs up.
      const connection = new AbortController();
      document.addEventListener("visibilitychange", () => connection.abort(), { signal: connection.signal });
      let error;
      try {
        while (await this.#read(AbortSignal.any([signal, connection.signal])));
      } catch (caught) {
        error = caught;
      }
      connection.abort();
      const refused = error instanceof Refusal && !NEEDS_LOGIN.test(error.reason) && error;
      if (!signal.aborted) this.listener.state(refused ? refused.message : "Reconnecting…");
    };
    repeat(attempt, RETRY_MS, signal);
  }

  /** Reads one stream. Resolves to true if the next one should follow at once. @param {AbortSignal} parent */
  async #read(parent) {
    const done = new AbortController();
    const signal = AbortSignal.any([parent, done.signal]);
    const requests = this.cursors.map(({ span, from }, index) => ({
      create_request: { ...toWire(span), start_revision: from, watch_id: index + 1, filters: this.filters },
    }));
    let isSettling = false;
    try {
      for await (const response of stream("watch", requests, signal)) {
        const cursor = this.cursors[Number(response.watch_id) - 1];
        if (response.compact_revision) {
          cursor.from = Number(response.compact_revision);
          if (cursor.from > this.#settled + 1) this.listener.gap(cursor.from, "compacted");
          return true;
        }
        if (response.canceled) throw new Refusal(response.cancel_reason ?? "The watch was cancelled.");
        if (response.created) {
          if (!isSettling) this.#settle(signal);
          isSettling = true;
          const next = Number(response.header.revision ?? 0) + 1;
          cursor.from ||= next;
          if (cursor.from > next && (await this.#rewind(cursor.from))) return true;
          this.listener.state("Watching");
        }
        if (response.events) {
          const changes = response.events.map(({ type, kv }) => ({
            ...entryOf(kv),
            deleted: type === "DELETE",
          }));
          cursor.from = changes[changes.length - 1].modified + 1;
          // Events that arrive late show that the stream lags.
          this.#settled = Math.min(this.#settled, cursor.from - 1);
          this.listener.changes(changes);
        }
      }
      return false;
    } finally {
      done.abort();
    }
  }

  /** @param {AbortSignal} connected */
  #settle(connected) {
    let seen = 0;
    const advance = () => {
      if (seen) this.#settled = seen;
      seen = reads.revision;
    };
    repeat(advance, SETTLE_MS, connected);
  }

  /**
   * Starts again if the cluster has not reached the revision before `from`. A member that merely lags has, once it
   * answers a linearizable read.
   * @param {number} from
   */
  async #rewind(from) {
    const { revision } = await count([this.cursors[0].span], 0);
    if (reads.local || from <= revision + 1) return false;
    for (const cursor of this.cursors) cursor.from = revision + 1;
    this.#settled = 0;
    this.listener.gap(revision + 1, "replaced");
    return true;
  }
}
