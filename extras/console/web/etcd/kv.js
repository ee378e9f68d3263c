// Reads, and writes that apply only to the revision that was read.
import { call, isRefusal } from "./gateway.js";
import { after, keySpan, toWire } from "./spans.js";

export const NO_QUORUM = /no leader|request timed out|not supported for learner/;
const SCAN_KEYS = 1000;
const SCAN_BYTES = 2 << 20;

export const reads = {
  /** Whether the member answers from its own data, because it has no leader or is a learner. */
  local: false,
  /** Whether it is a learner, and not a replica. */
  learner: false,
  /** Whether the page shows such an answer. */
  stale: false,
  /** The member's revision in its latest status. */
  revision: 0,
};

/** @param {Wire.KeyValue} kv @returns {Entry} */
export const entryOf = (kv) => ({
  key: atob(kv.key),
  value: atob(kv.value ?? ""),
  version: Number(kv.version ?? 0),
  created: Number(kv.create_revision ?? 0),
  modified: Number(kv.mod_revision),
  lease: kv.lease ?? "0",
});

/** @param {Span} span @param {object} options Further fields of a RangeRequest. */
export async function range(span, options) {
  const read = (serializable = reads.local) => {
    reads.stale ||= serializable;
    return call("kv/range", { ...toWire(span), ...options, serializable });
  };
  const response = await read().catch((error) => {
    if (!isRefusal(error, NO_QUORUM)) throw error;
    return read((reads.local = true));
  });
  const { kvs = [], count = 0, more = false, header } = response;
  return { entries: kvs.map(entryOf), count: Number(count), more, revision: Number(header.revision) };
}

/** Reads `spans` in pages of a bounded size, all at one revision. @param {Span[]} spans @param {number} revision */
export async function* scan(spans, revision) {
  for (let limit = 8; spans.length > 0;) {
    const { entries, more } = await range(spans[0], { limit, revision });
    yield entries;
    spans = more ? after(spans, keySpan(entries[entries.length - 1].key).end) : spans.slice(1);
    const largest = Math.max(1, ...entries.map(bytesOf));
    limit = Math.min(SCAN_KEYS, limit * 4, Math.ceil(SCAN_BYTES / largest));
  }
}

/** The number of keys in `spans`, and the revision of that count. @param {Span[]} spans @param {number} revision 0 is now. */
export async function count(spans, revision) {
  let keys = 0;
  for (const span of spans) {
    const page = await range(span, { count_only: true, revision });
    revision ||= page.revision;
    keys += page.count;
  }
  return { keys, revision };
}

/** @param {{key: Bytes, value: Bytes}} entry */
export const bytesOf = ({ key, value }) => key.length + value.length;

/** @param {Bytes} key */
export const get = async (key, revision = 0) => (await range(keySpan(key), { revision })).entries.at(0);

/** A put, or without a value a deletion. @typedef {{key: Bytes, value?: Bytes, lease?: string}} Write */

/** @param {Bytes} key @param {Bytes} value @param {string} lease @returns {Write} */
export const put = (key, value, lease) => ({ key, value, lease });

/** @param {Bytes} key @returns {Write} */
export const remove = (key) => ({ key });

/**
 * Applies `writes` if every key was last modified at the expected revision; 0 expects no key.
 *
 * It also succeeds if the keys are already as `writes` would leave them. After a lost response the user, the browser
 * or a proxy sends the request again, and that must not look like a conflict with another client.
 * @param {{key: Bytes, modified: number}[]} expected @param {Write[]} writes
 */
export async function commit(expected, writes) {
  const { succeeded, responses = [] } = await call("kv/txn", {
    compare: expected.map(({ key, modified }) => ({ key: btoa(key), target: "MOD", mod_revision: modified })),
    success: writes.map(({ key, value, lease }) =>
      value === undefined
        ? { request_delete_range: { key: btoa(key) } }
        : { request_put: { key: btoa(key), value: btoa(value), lease } },
    ),
    failure: writes.map(({ key }) => ({ request_range: { key: btoa(key) } })),
  });
  if (succeeded) return true;
  return writes.every(({ value, lease }, at) => {
    const stored = responses[at].response_range?.kvs?.map(entryOf)[0];
    return stored?.value === value && stored?.lease === lease;
  });
}
