// A watch that resumes where it stopped: after a pause, a lost connection, or a hidden tab.
import { NEEDS_LOGIN, Refusal, stream } from "./gateway.js";
import { entryOf } from "./kv.js";
import { toWire } from "./spans.js";
import { repeat } from "./timing.js";

const RETRY_MS = 1000;

/**
 * @typedef {object} Listener
 * @property {(changes: Change[]) => void} changes
 * @property {(state: string) => void} state
 * @property {(revision: number) => void} gap Changes before `revision` were compacted before they could be delivered.
 */

export class Watch {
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
      const error = await this.#read(AbortSignal.any([signal, connection.signal])).catch((error) => error);
      connection.abort();
      const refused = error instanceof Refusal && !NEEDS_LOGIN.test(error.reason);
      if (!signal.aborted) this.listener.state(refused ? error.message : "Reconnecting…");
    };
    repeat(attempt, RETRY_MS, signal);
  }

  /** @param {AbortSignal} signal */
  async #read(signal) {
    const requests = this.cursors.map(({ span, from }, index) => ({
      create_request: { ...toWire(span), start_revision: from, watch_id: index + 1, filters: this.filters },
    }));
    for await (const response of stream("watch", requests, signal)) {
      const cursor = this.cursors[Number(response.watch_id) - 1];
      if (response.compact_revision) {
        cursor.from = Number(response.compact_revision);
        return this.listener.gap(cursor.from);
      }
      if (response.canceled) throw new Refusal(response.cancel_reason ?? "The watch was cancelled.");
      if (response.created) {
        cursor.from ||= Number(response.header.revision) + 1;
        this.listener.state("Watching");
      }
      if (response.events) {
        const changes = response.events.map(({ type, kv }) => ({
          ...entryOf(kv),
          deleted: type === "DELETE",
        }));
        cursor.from = changes[changes.length - 1].modified + 1;
        this.listener.changes(changes);
      }
    }
  }
}
