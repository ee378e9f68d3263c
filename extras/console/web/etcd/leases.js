// Grants, renewals and the lifetimes of leases.
import { TIMEOUT_MS, call, stream } from "./gateway.js";
import { unlessDenied } from "./rights.js";

export const NO_LEASE = "0";
const PARALLEL_CALLS = 4;

/** In seconds; negative once the lease has ended. @param {string} ID */
export const timeLeft = async (ID) => Number((await call("lease/timetolive", { ID })).TTL ?? 0);

/**
 * Looks up many leases, a few at a time.
 * @template T @param {string[]} ids @param {(id: string) => Promise<T>} lookUp @param {AbortSignal} signal
 */
export async function lookUpAll(ids, lookUp, signal) {
  const waiting = [...new Set(ids)].filter((id) => id !== NO_LEASE);
  /** @type {Map<string, T>} */
  const found = new Map();
  const work = async () => {
    for (let id; (id = waiting.pop()); signal.throwIfAborted()) found.set(id, await lookUp(id));
  };
  await Promise.all(Array.from({ length: PARALLEL_CALLS }, work));
  return found;
}

/** The seconds left of each lease that these keys have. @param {{lease: string}[]} keys @param {AbortSignal} signal */
export const timesLeft = (keys, signal) =>
  lookUpAll(
    keys.map(({ lease }) => lease),
    timeLeft,
    signal,
  );

/** A lease that has not ended. Its `keys` are absent if the user may not read them all. @typedef {{id: string, left: number, granted: number, keys?: Bytes[]}} Lease */

/** @param {string} ID @returns {Promise<Lease | undefined>} */
export async function describeLease(ID) {
  const listed = await call("lease/timetolive", { ID, keys: true }).catch(unlessDenied);
  const { TTL = 0, grantedTTL = 0, keys = [] } = listed ?? (await call("lease/timetolive", { ID }));
  if (Number(TTL) < 0) return undefined;
  return { id: ID, left: Number(TTL), granted: Number(grantedTTL), keys: listed && keys.map(atob) };
}

/** The IDs that a text can mean: in hexadecimal as etcdctl prints them, or in decimal as JSON does. @param {string} text */
export function idsIn(text) {
  const [, sign, marker, digits] = text.trim().match(/^(-?)(0x)?([\da-f]{1,20})$/i) ?? [];
  if (!digits) return [];
  const forms = !marker && /^\d+$/.test(digits) ? [`0x${digits}`, digits] : [`0x${digits}`];
  const ids = forms.map((form) => BigInt(form) * (sign ? -1n : 1n));
  return [...new Set(ids.filter((id) => id !== 0n && id === BigInt.asIntN(64, id)).map(String))];
}

/** Restarts the lifetime of a lease, and resolves to it in seconds. @param {string} ID */
export async function renew(ID) {
  for await (const { TTL } of stream("lease/keepalive", [{ ID }], AbortSignal.timeout(TIMEOUT_MS))) {
    if (!TTL) throw new Error("The lease has ended.");
    return Number(TTL);
  }
  throw new Error("The response was cut off.");
}

/** @param {number} TTL */
export const grant = async (TTL, ID = NO_LEASE) => (await call("lease/grant", { TTL, ID })).ID;

/** Revokes a lease that no key got. If that fails, the lease still expires. @param {string} ID */
export const release = (ID) => call("lease/revoke", { ID }).catch(() => {});
