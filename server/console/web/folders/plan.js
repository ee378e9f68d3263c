// Writes many keys: compares them with what is stored, then applies the result in transactions.
//
// Each put requires the revision that the preview saw, and a rename removes a key in the transaction that puts it.
// So no concurrent write is lost, and an interruption leaves every key either done or untouched.
import { inBatches } from "../etcd/batches.js";
import { call, hadNoEffect } from "../etcd/gateway.js";
import { bytesOf, commit, entryOf, put, remove } from "../etcd/kv.js";
import { NO_LEASE, grant, release, timesLeft } from "../etcd/leases.js";
import { mayWrite } from "../etcd/rights.js";
import { keySpan } from "../etcd/spans.js";
import { brief } from "../text/bytes.js";
import { keys, number } from "../text/units.js";
import { messageOf } from "../ui/dom.js";

/** @typedef {Incoming & {stored?: Entry, state: "new" | "different" | "unchanged", ended: boolean}} Step `ended`: its lease does not exist. */
/** @typedef {{replace: boolean, ended: "renew" | "skip" | "drop"}} Choices */

/**
 * Any lease will do for another, since an owner may move its key to a new one; but not in a rename, which removes the original.
 * @param {Entry} stored @param {Incoming} record
 */
const hasLeaseOf = (stored, { lease, source }) =>
  source ? stored.lease === lease : (stored.lease === NO_LEASE) === (lease === NO_LEASE);

/** @param {Incoming[]} records @param {AbortSignal} signal @returns {Promise<Step[]>} */
export async function plan(records, signal) {
  const forbidden = records.find(({ key }) => !mayWrite(keySpan(key)));
  if (forbidden) throw new Error(`You may not write ${brief(forbidden.key)}.`);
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

  /** @param {Step} step @param {Choices} choices */
  async leaseOf({ lease, ended, ttl = 0 }, choices) {
    if (ended && choices.ended === "drop") return NO_LEASE;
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
    ...(state === "unchanged" ? [] : [put(key, value, leases[at])]),
    ...(source ? [remove(source.key)] : []),
  ]);
  return commit(expected, operations);
}

/**
 * Resolves to the number of keys done. An error says how far it got.
 * @param {Step[]} all @param {Choices} choices @param {(text: string) => void} progress @param {AbortSignal} signal
 */
export async function apply(all, choices, progress, signal) {
  const steps = all.filter(
    (step) => !isSkipped(step, choices) && (step.source || step.state !== "unchanged"),
  );
  // If any key is too large for the member, this one is, and nothing has been written yet.
  const largest = steps.reduce((best, step, at) => (bytesOf(step) > bytesOf(steps[best]) ? at : best), 0);
  steps.unshift(...steps.splice(largest, 1));
  const renewals = new Renewals();
  let [done, inDoubt] = [0, 0];
  const cost = {
    operations: steps[0]?.source ? 2 : 1,
    bytes: (/** @type {Step} */ step) => bytesOf(step) + 3 * step.key.length,
  };
  try {
    await inBatches(steps, cost, async (batch) => {
      signal.throwIfAborted();
      const leases = [];
      for (const step of batch) leases.push(await renewals.leaseOf(step, choices));
      const applied = await commitBatch(batch, leases).catch((error) => {
        inDoubt = hadNoEffect(error) ? 0 : batch.length;
        throw error;
      });
      if (!applied) throw new Error("Another client has changed a key since the preview.");
      leases.forEach((lease) => renewals.unused.delete(lease));
      progress(`${number((done += batch.length))} of ${keys(steps.length)} done…`);
    });
    return done;
  } catch (cause) {
    if (!inDoubt) await Promise.all([...renewals.unused].map(release));
    const doubt = inDoubt ? ` The next ${keys(inDoubt)} may or may not be done.` : "";
    const where = `Stopped before ${brief(steps[done].key)}, with ${number(done)} of ${keys(steps.length)} done.`;
    throw new Error(`${messageOf(cause)} ${where}${doubt} The rest is unchanged.`, { cause });
  }
}
