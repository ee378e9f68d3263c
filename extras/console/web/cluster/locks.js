// Locks and elections, found through their leases.
//
// A contender for either writes the key NAME/LEASE-IN-HEX under its lease, and the oldest such key holds.
import { range } from "../etcd/kv.js";
import { describeLease, lookUpAll } from "../etcd/leases.js";
import { unlessDenied } from "../etcd/rights.js";
import { prefixSpan } from "../etcd/spans.js";
import { brief } from "../text/bytes.js";
import { hexId, number } from "../text/units.js";
import { andMore, badge, code, div, heading, keyLink, note, table } from "../ui/dom.js";

const SHOWN_LOCKS = 25;
const SHOWN_KEYS = 10;
/** Each lease costs a request, so a refresh inspects only this many, and the next refresh continues after them. */
const INSPECTED_LEASES = 100;
/** The member sorts a queue by visiting all its keys, so larger prefixes are not taken for one. */
const MAX_QUEUE = 10_000;

export class Locks {
  /** The names of the locks of each lease, least recently inspected first. @type {Map<string, Bytes[]>} */
  #names = new Map();

  /**
   * @param {string[]} ids The leases to search.
   * @param {Entry[] | undefined} keys The leased keys that were read, if the user may not list the leases.
   * @param {Bytes} wanted A name to look up too. @param {AbortSignal} signal
   */
  async section(ids, keys, wanted, signal) {
    if (keys) this.#names = new Map(ids.map((id) => [id, lockNames(id, keysOf(id, keys))]));
    else await this.#inspect(ids, signal);
    const names = [...new Set([...(wanted ? [wanted] : []), ...[...this.#names.values()].flat().sort()])];
    const queues = await Promise.all(
      names.slice(0, SHOWN_LOCKS).map((name) => queueRows(name).catch(unlessDenied)),
    );
    const searching = this.#names.size < ids.length;
    return [
      heading(
        "Locks and elections",
        searching && note(`Searched ${number(this.#names.size)} of ${number(ids.length)} leases so far.`),
        names.length > SHOWN_LOCKS && note(`${SHOWN_LOCKS} of ${number(names.length)}. Find others by name.`),
      ),
      table(
        ["Name", "Holder", "Queue"],
        queues.flatMap((rows) => rows ?? []),
        searching ? "Searching…" : keys ? "None among those keys." : "None found.",
      ),
    ];
  }

  /** @param {string[]} ids @param {AbortSignal} signal */
  async #inspect(ids, signal) {
    const alive = new Set(ids);
    for (const id of this.#names.keys()) if (!alive.has(id)) this.#names.delete(id);
    const due = [...ids.filter((id) => !this.#names.has(id)), ...this.#names.keys()];
    for (const [id, lease] of await lookUpAll(due.slice(0, INSPECTED_LEASES), describeLease, signal)) {
      this.#names.delete(id);
      this.#names.set(id, lockNames(id, lease?.keys ?? []));
    }
  }
}

/** @param {string} id @param {Entry[]} entries */
const keysOf = (id, entries) => entries.filter(({ lease }) => lease === id).map(({ key }) => key);

/** @param {string} id @param {Bytes[]} keys Those of the lease. */
function lockNames(id, keys) {
  const suffix = `/${hexId(id)}`;
  return keys.filter((key) => key.endsWith(suffix)).map((key) => key.slice(0, -suffix.length));
}

/** One row, or none if `name` is not a lock or election. @param {Bytes} name @returns {Promise<Child[][]>} */
async function queueRows(name) {
  const span = prefixSpan(`${name}/`);
  const { count } = await range(span, { count_only: true });
  if (count > MAX_QUEUE) return [[code(brief(name)), "–", `${number(count)} keys, too many to order`]];
  const { entries } = await range(span, { sort_target: "CREATE", sort_order: "ASCEND", limit: SHOWN_KEYS });
  if (!entries.some(({ key, lease }) => lease !== "0" && key.endsWith(`/${hexId(lease)}`))) return [];
  const [holder, ...queue] = entries.map(({ key, value }, at) =>
    div(
      "row",
      keyLink(key, 0, brief(key.slice(name.length + 1))),
      value && badge(brief(value, 60), at ? "" : "good"),
    ),
  );
  return [
    [code(brief(name)), holder, queue.length > 0 ? [queue, andMore(count - SHOWN_KEYS)] : note("empty")],
  ];
}
