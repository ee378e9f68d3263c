// The lifetimes of leases.
import { call } from "./gateway.js";

export const NO_LEASE = "0";
const PARALLEL_CALLS = 4;

/** In seconds; negative once the lease has ended. @param {string} ID */
export const timeLeft = async (ID) => Number((await call("lease/timetolive", { ID })).TTL ?? 0);

/** The seconds left of each lease that these keys have. @param {{lease: string}[]} keys @param {AbortSignal} signal */
export async function timesLeft(keys, signal) {
  const waiting = [...new Set(keys.map(({ lease }) => lease))].filter((lease) => lease !== NO_LEASE);
  /** @type {Map<string, number>} */
  const times = new Map();
  const work = async () => {
    for (let id; (id = waiting.pop()); signal.throwIfAborted()) times.set(id, await timeLeft(id));
  };
  await Promise.all(Array.from({ length: PARALLEL_CALLS }, work));
  return times;
}

/** @param {number} TTL */
export const grant = async (TTL, ID = NO_LEASE) => (await call("lease/grant", { TTL, ID })).ID;

/** Revokes a lease that no key got. If that fails, the lease still expires. @param {string} ID */
export const release = (ID) => call("lease/revoke", { ID }).catch(() => {});
