// Writes many keys: compares them with what is stored, then applies the result in transactions.
//
// Each put requires the revision that the preview saw, and a rename removes a key in the transaction that puts it.
// So no concurrent write is lost, and an interruption leaves every key either done or untouched.
import { fitsOneBatch, inBatches } from "../etcd/batches.js";
import { call, hadNoEffect, isRefusal } from "../etcd/gateway.js";
import { bytesOf, commit, entryOf, put, remove, scan } from "../etcd/kv.js";
import { NO_LEASE, grant, release, timesLeft } from "../etcd/leases.js";
import { mayWrite } from "../etcd/rights.js";
import { keySpan } from "../etcd/spans.js";
import { brief } from "../text/bytes.js";
import { keys, number, size } from "../text/units.js";
import { messageOf } from "../ui/dom.js";
import { requireRoom } from "./room.js";

/** A preview holds all keys and values in the page's memory. */
export const MAX_KEYS = 100_000;
export const MAX_BYTES = 128 << 20;
export const TOO_MUCH = `The console writes up to ${keys(MAX_KEYS)} and ${size(MAX_BYTES)} at once. Use etcdctl.`;
const TOO_MANY_KEYS = /^limit exceeded: .* has keys=\d+$/;

/**
 * A `surplus` key is stored, and is to be deleted. `ended` means that the key's lease does not exist.
 * @typedef {Incoming & {stored?: Entry, state: "new" | "different" | "unchanged" | "surplus", ended: boolean}} Step
 */
/** @typedef {{replace: boolean, ended: "renew" | "skip" | "drop", atomic?: boolean}} Choices */

/**
 * Any lease will do for another, since an owner may move its key to a new one; but not in a rename, which removes the original.
 * @param {Entry} stored @param {Incoming} record
 */
const hasLeaseOf = (stored, { lease, source }) =>
  source ? stored.lease === lease : (stored.lease === NO_LEASE) === (lease === NO_LEASE);

/** @param {Span[]} spans @param {number} revision @param {AbortSignal} signal @returns {AsyncGenerator<Entry, undefined>} */
async function* entriesAt(spans, revision, signal) {
  for await (const entries of scan(spans, revision)) {
    signal.throwIfAborted();
    yield* entries;
  }
}

/**
 * The keys whose value or lease differs between two revisions. Only these are kept in memory.
 * @param {Span[]} spans @param {number} earlier @param {number} later @param {AbortSignal} signal
 */
export async function differences(spans, earlier, later, signal) {
  const [olds, news] = [entriesAt(spans, earlier, signal), entriesAt(spans, later, signal)];
  /** @type {{key: Bytes, before?: Entry, after?: Entry}[]} */
  const found = [];
  let [old, now, bytes] = [(await olds.next()).value, (await news.next()).value, 0];
  for (let next; (next = old && (!now || old.key <= now.key) ? old : now);) {
    const { key } = next;
    const [before, after] = [old, now].map((entry) => (entry?.key === key ? entry : undefined));
    if (before?.value !== after?.value || before?.lease !== after?.lease) {
      bytes += key.length + (before?.value.length ?? 0) + (after?.value.length ?? 0);
      if (found.push({ key, before, after }) > MAX_KEYS || bytes > MAX_BYTES) throw new Error(TOO_MUCH);
    }
    if (before) old = (await olds.next()).value;
    if (after) now = (await news.next()).value;
  }
  return found;
}

/** @param {{key: Bytes}[]} records */
export function requireWritable(records) {
  const forbidden = records.find(({ key }) => !mayWrite(keySpan(key)));
  if (forbidden) throw new Error(`You may not write ${brief(forbidden.key)}.`);
}

/** @param {Incoming[]} records @param {AbortSignal} signal @returns {Promise<Step[]>} */
export async function plan(records, signal) {
  requireWritable(records);
  const times = await timesLeft(records, signal);
  /** @type {Step[]} */
  const steps = [];
  await inBatches(records, { operations: 1, bytes: bytesOf }, async (batch) => {
    signal.throwIfAborted();
    const success = batch.map(({ key }) => ({ request_range: { key: btoa(key) } }));
    const { responses = [] } = await call("kv/txn", { success });
    for (const [at, record] of batch.entries()) {
      const stored = responses[at].response_range?.kvs?.map(entryOf)[0];
      const same = stored?.value === record.value && hasLeaseOf(stored, record);
      const state = same ? "unchanged" : stored ? "different" : "new";
      steps.push({ ...record, stored, state, ended: !same && (times.get(record.lease) ?? 0) < 0 });
    }
  });
  return steps;
}

/** Whether the choices leave a key out. @param {Step} step @param {Choices} choices */
export const isSkipped = ({ state, ended, ttl = 0 }, choices) =>
  (state === "different" && !choices.replace) ||
  (ended && (choices.ended === "skip" || (choices.ended === "renew" && ttl <= 0)));

/** Grants leases that do not exist, under their old IDs: the name of a lock's key holds its lease's ID. */
class Renewals {
  /** @type {Set<string>} */
  #granted = new Set();
  /** Those that no key has yet. @type {Set<string>} */
  unused = new Set();

  /** @param {Step} step */
  async leaseOf({ lease, ended, ttl = 0 }) {
    if (ended && !this.#granted.has(lease)) {
      await grant(ttl, lease);
      this.#granted.add(lease);
      this.unused.add(lease);
    }
    return lease;
  }
}

/** @param {Step[]} batch @param {string[]} leases */
function commitBatch(batch, leases) {
  const expected = batch.flatMap(({ key, stored, source }) => [
    { key, modified: stored?.modified ?? 0 },
    ...(source ? [source] : []),
  ]);
  const operations = batch.flatMap(({ key, value, state, source }, at) => [
    ...(state === "unchanged" ? [] : [state === "surplus" ? remove(key) : put(key, value, leases[at])]),
    ...(source ? [remove(source.key)] : []),
  ]);
  return commit(expected, operations);
}

/** @param {Step[]} steps */
const costOf = (steps) => ({
  operations: steps[0]?.source ? 2 : 1,
  // A key is also named in its comparison and in the read after a conflict, and so is the key that a rename removes.
  bytes: (/** @type {Step} */ step) =>
    bytesOf(step) + 2 * step.key.length + 3 * (step.source?.key.length ?? 0),
});

/** Whether the steps fit into one transaction under the default limits. @param {Step[]} steps */
export const fitsOneTransaction = (steps) => fitsOneBatch(steps, costOf(steps));

/** The member or a proxy has lower limits, and refuses a transaction that was promised to be atomic. */
export class NotAtomic extends Error {}

/**
 * Resolves to the number of keys done. An error says how far it got.
 * @param {Step[]} all @param {Choices} choices @param {(text: string) => void} progress @param {AbortSignal} signal
 */
export async function apply(all, choices, progress, signal) {
  let steps = all
    .filter((step) => !isSkipped(step, choices) && (step.source || step.state !== "unchanged"))
    .map((step) =>
      step.ended && choices.ended === "drop" ? { ...step, lease: NO_LEASE, ended: false } : step,
    );
  // The member itself judges a single transaction as a whole.
  if (!choices.atomic)
    await requireRoom(steps).catch((cause) => {
      throw new Error(`${messageOf(cause)} Nothing was written.`, { cause });
    });
  // If any key is too large for the member, this one is, and nothing has been written yet.
  const largest = steps.reduce((best, step, at) => (bytesOf(step) > bytesOf(steps[best]) ? at : best), 0);
  steps.unshift(...steps.splice(largest, 1));
  const renewals = new Renewals();
  let [done, inDoubt] = [0, 0];
  const writeRest = () =>
    inBatches(steps.slice(done), costOf(steps), async (batch) => {
      signal.throwIfAborted();
      if (choices.atomic && batch.length < steps.length)
        throw new NotAtomic("This is too large for one transaction here. Nothing was written.");
      const leases = [];
      for (const step of batch) leases.push(await renewals.leaseOf(step));
      const applied = await commitBatch(batch, leases).catch((error) => {
        inDoubt = hadNoEffect(error) ? 0 : batch.length;
        throw error;
      });
      if (!applied) throw new Error("Another client has changed a key since the preview.");
      leases.forEach((lease) => renewals.unused.delete(lease));
      progress(`${number((done += batch.length))} of ${keys(steps.length)} done…`);
    });
  try {
    await writeRest().catch((error) => {
      if (!isRefusal(error, TOO_MANY_KEYS)) throw error;
      // Deletions are done before their turn only if a limit on keys needs their room.
      const rest = steps.slice(done);
      const deletions = rest.filter(({ state }) => state === "surplus");
      if (deletions.length === 0) throw error;
      steps = [...steps.slice(0, done), ...deletions, ...rest.filter(({ state }) => state !== "surplus")];
      return writeRest();
    });
    return done;
  } catch (cause) {
    if (cause instanceof NotAtomic) throw cause;
    if (!inDoubt) await Promise.all([...renewals.unused].map(release));
    const doubt = inDoubt ? ` The next ${keys(inDoubt)} may or may not be done.` : "";
    const where = `Stopped before ${brief(steps[done].key)}, with ${number(done)} of ${keys(steps.length)} done.`;
    throw new Error(`${messageOf(cause)} ${where}${doubt} The rest is unchanged.`, { cause });
  }
}
