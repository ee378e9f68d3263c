// Checks that the result of a plan fits the limits on bytes, keys and leases, as etcdctl does.
//
// A member judges one transaction at a time, so it would stop a larger plan halfway.
import { call, getJson, hadNoEffect } from "../etcd/gateway.js";
import { NO_LEASE } from "../etcd/leases.js";
import { CHANGE_LIMIT } from "../etcd/sentences.js";
import { encode } from "../text/bytes.js";
import { number } from "../text/units.js";

/** @import {Step} from "./plan.js" */

/** What a member counts beside each record. */
const OVERHEAD_BYTES = 48;
const LEASE_FIELD_BYTES = 11;

/** The bytes of a protobuf tag, and of the number or length that follows it. A field of zero is not stored. */
const fieldBytes = (value = 0) => value && 1 + Math.ceil(value.toString(2).length / 7);

/** The most that a put adds at `revision`, like the member's `Size::of_put`. @param {Step} step @param {number} revision */
function bytesOfPut({ key, value, lease, stored }, revision) {
  const version = stored ? revision : 1;
  const numbers = [key.length, revision, revision, version, value.length];
  const fields = numbers.reduce((sum, each) => sum + fieldBytes(each), 0);
  const record = key.length + value.length + fields + (lease === NO_LEASE ? 0 : LEASE_FIELD_BYTES);
  // A new key pays for its tombstone too.
  return record + OVERHEAD_BYTES + (stored ? 0 : key.length + OVERHEAD_BYTES);
}

/**
 * What `steps` add to the use of a limit, or `undefined` if they write nothing that it could refuse.
 * @param {Wire.Limit} limit @param {string} caller @param {Step[]} steps @param {number} revision
 */
function growth({ kind, subject }, caller, steps, revision) {
  if (kind === "leases" && subject === caller) {
    const missing = steps.filter(({ ended }) => ended);
    return new Set(missing.map(({ lease }) => lease)).size || undefined;
  }
  if (kind !== "bytes" && kind !== "keys") return undefined;
  const prefix = encode(subject);
  const inside = steps.filter(({ key, state }) => state !== "unchanged" && key.startsWith(prefix));
  const puts = inside.filter(({ state }) => state !== "surplus");
  if (kind === "bytes") return puts.reduce((sum, step) => sum + bytesOfPut(step, revision), 0) || undefined;
  // A rename within the prefix deletes one key in the transaction that creates the other.
  const created = puts.filter(({ stored, source }) => !stored && !source?.key.startsWith(prefix)).length;
  const deleted = inside.length - puts.length;
  return created > 0 ? created - deleted : undefined;
}

/** Throws if the result of `steps` would exceed a limit. @param {Step[]} steps Each has the lease that its key will get. */
export async function requireRoom(steps) {
  // This call also asks for a login if the token has expired.
  const { header } = await call("maintenance/status");
  const lastRevision = Number(header.revision) + steps.length;
  /** @type {Wire.Limits | undefined} */
  const report = await getJson("limits?linearizable").catch((error) => {
    // If a proxy withholds the route, the plan is assumed to fit.
    if (!hadNoEffect(error)) throw error;
  });
  if (!report || report.is_caller_root) return;
  for (const limit of report.limits) {
    const { kind, subject, max, used } = limit;
    const added = growth(limit, report.caller, steps, lastRevision);
    if (added === undefined || used + added <= max) continue;
    const owner = `${kind === "leases" ? "user" : "prefix"} ${JSON.stringify(subject)}`;
    const history = kind === "bytes" ? " That includes its history until a compaction." : "";
    throw new Error(
      `The ${owner} has a limit of ${number(max)} ${kind}, but the plan needs ${number(used + added)}.${history} ${CHANGE_LIMIT}`,
    );
  }
}
