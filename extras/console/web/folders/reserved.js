// The cluster's limits. As in etcdctl, an action on a folder leaves them alone unless that folder names them.
import { readableSpans } from "../etcd/rights.js";
import { after, clip, prefixSpan } from "../etcd/spans.js";

export const LIMITS = "/oxetcd/limits/";

/** @param {Bytes} key @param {Bytes} prefix The folder. */
export const isReserved = (key, prefix) => key.startsWith(LIMITS) && !prefix.startsWith(LIMITS);

/** The readable keys of a folder, divided into its own and the reserved ones. @param {Bytes} prefix */
export function divide(prefix) {
  const spans = readableSpans(prefix);
  if (prefix.startsWith(LIMITS)) return { own: spans, reserved: [] };
  const limits = prefixSpan(LIMITS);
  const own = [...clip(spans, { start: "\0", end: limits.start }), ...after(spans, limits.end)];
  return { own, reserved: clip(spans, limits) };
}
