// Bytes by folder, and the largest keys. etcd reports no sizes, so the values are read: a bounded part unless the user asks for all.
import { bytesOf, count, scan } from "../etcd/kv.js";
import { readableSpans } from "../etcd/rights.js";
import { folderOf } from "../keys/listing.js";
import { brief } from "../text/bytes.js";
import { keys, number, size } from "../text/units.js";
import {
  button,
  div,
  facts,
  fill,
  folderLink,
  h,
  heading,
  keyLink,
  note,
  problem,
  table,
} from "../ui/dom.js";

const FIRST_BYTES = 16 << 20;
const FIRST_KEYS = 20_000;
const SHOWN_FOLDERS = 20;
const SHOWN_KEYS = 10;
const REDRAW_MS = 300;

/** @typedef {{key: Bytes, keys: number, bytes: number}} Usage */

/** @param {Usage[]} usages @param {number} limit */
const largest = (usages, limit) => usages.sort((a, b) => b.bytes - a.bytes).slice(0, limit);

class Tally {
  keys = 0;
  bytes = 0;
  /** The largest finished folders, and last the one that is being read. @type {Usage[]} */
  folders = [];
  /** The keys that are in no subfolder. @type {Usage} */
  loose = { key: "", keys: 0, bytes: 0 };
  /** @type {Usage[]} */
  top = [];

  /** @param {Bytes} prefix @param {Bytes} separator @param {number} revision */
  constructor(prefix, separator, revision) {
    this.prefix = prefix;
    this.separator = separator;
    this.revision = revision;
  }

  /** @param {Entry[]} entries In key order. */
  add(entries) {
    for (const entry of entries) {
      const [key, bytes] = [folderOf(entry.key, this.prefix, this.separator), bytesOf(entry)];
      if (key && this.folders.at(-1)?.key !== key)
        this.folders = [...largest(this.folders, SHOWN_FOLDERS + 1), { key, keys: 0, bytes: 0 }];
      for (const usage of [this, key ? this.folders[this.folders.length - 1] : this.loose]) {
        usage.keys++;
        usage.bytes += bytes;
      }
      this.top.push({ key: entry.key, keys: 1, bytes });
    }
    this.top = largest(this.top, SHOWN_KEYS);
  }

  tables() {
    const { prefix, revision } = this;
    const share = (bytes = 0) => div("row", h("progress", { value: bytes, max: this.bytes }), size(bytes));
    const all = [...this.folders, this.loose].filter((usage) => usage.keys > 0);
    const folders = largest(all, SHOWN_FOLDERS).map((usage) => [
      usage.key
        ? folderLink(usage.key, revision, brief(usage.key.slice(prefix.length)))
        : "Keys in no subfolder",
      number(usage.keys),
      share(usage.bytes),
    ]);
    const top = this.top.map(({ key, bytes }) => [
      keyLink(key, revision, brief(key.slice(prefix.length) || key)),
      share(bytes),
    ]);
    return [
      heading("Bytes by folder", all.length > SHOWN_FOLDERS && note(`The ${SHOWN_FOLDERS} largest`)),
      table(["Folder", "Keys", "Size"], folders, "No keys."),
      top.length > 0 && [heading("Largest keys"), table(["Key", "Size"], top)],
    ];
  }
}

/** @param {Bytes} prefix @param {Bytes} separator @param {number} at 0 is now. @param {AbortSignal} signal @param {() => void} retry */
export async function sizes(prefix, separator, at, signal, retry) {
  const spans = readableSpans(prefix);
  const { keys: total, revision } = await count(spans, at);
  const [element, tally, pages] = [
    div("stack sizes"),
    new Tally(prefix, separator, at),
    scan(spans, revision),
  ];
  /** @param {Child} state */
  const draw = (state) =>
    fill(
      element,
      facts({ Keys: number(total), "Keys and values": size(tally.bytes) }),
      state,
      tally.tables(),
    );
  const measured = () => `Measured ${number(tally.keys)} of ${keys(total)}.`;
  /** @param {boolean} all @returns {Promise<void>} */
  const measure = async (all) => {
    let drawnAt = 0;
    try {
      while (tally.keys < total && !signal.aborted) {
        if (!all && (tally.bytes >= FIRST_BYTES || tally.keys >= FIRST_KEYS))
          return draw(
            div(
              "banner",
              measured(),
              button("Measure all", () => measure(true)),
            ),
          );
        if (Date.now() - drawnAt > REDRAW_MS) {
          drawnAt = Date.now();
          draw(note(`${measured()} Reading on…`));
        }
        const { value: entries } = await pages.next();
        if (!entries) break;
        tally.add(entries);
      }
      draw(false);
    } catch (error) {
      draw([note(measured()), problem(error, retry)]);
    }
  };
  measure(false);
  return element;
}
