// Splits work into transactions that the member, and a proxy before it, accept.
import { hadNoEffect, isRefusal } from "./gateway.js";

/** The default of --max-txn-ops. */
const MAX_OPERATIONS = 128;
/** In base64 this stays below nginx's default limit of 1 MiB. */
const MAX_BYTES = 512 << 10;
const TOO_LARGE = /too many operations|too large|larger than|^HTTP 413/;
/** The member delays such a refusal by half a second, so a retry needs no pause of its own. */
const TOO_FAST = /^limit exceeded: .* per second/;

/** The first of `items` that fit into one transaction, and at least one. @template T @param {T[]} items @param {(item: T) => number} bytesOf */
function firstBatch(items, bytesOf) {
  let bytes = 0;
  return items.filter((item, at) => (bytes += bytesOf(item)) <= MAX_BYTES || at === 0);
}

/** Whether `inBatches` begins with all items in one part. @template T @param {T[]} items @param {{operations: number, bytes: (item: T) => number}} cost */
export const fitsOneBatch = (items, cost) =>
  items.length * cost.operations <= MAX_OPERATIONS && firstBatch(items, cost.bytes).length === items.length;

/**
 * Calls `run` with consecutive parts of `items`. A part that is refused for its size is halved, and one that is
 * refused for its rate is repeated, so `run` must throw once the user has stopped it.
 * @template T
 * @param {T[]} items @param {{operations: number, bytes: (item: T) => number}} cost Of one item.
 * @param {(batch: T[]) => Promise<unknown>} run
 */
export async function inBatches(items, cost, run) {
  let most = Math.floor(MAX_OPERATIONS / cost.operations);
  for (let at = 0; at < items.length;) {
    const batch = firstBatch(items.slice(at, at + most), cost.bytes);
    try {
      await run(batch);
      at += batch.length;
    } catch (error) {
      if (isRefusal(error, TOO_FAST)) continue;
      if (batch.length === 1 || !hadNoEffect(error) || !isRefusal(error, TOO_LARGE)) throw error;
      most = Math.ceil(batch.length / 2);
    }
  }
}
