// The lines of an export, as `etcdctl export` writes them.
import { NO_LEASE } from "../etcd/leases.js";
import { textOf } from "../text/bytes.js";
import { hexId } from "../text/units.js";

export const FORMAT = "oxetcd-export";

/** @param {string} name @param {Bytes} bytes */
function textField(name, bytes) {
  const text = textOf(bytes);
  return text === undefined ? { [`${name}_base64`]: btoa(bytes) } : { [name]: text };
}

/** @param {object} fields */
const line = (fields) => `${JSON.stringify(fields)}\n`;

/** @param {Bytes} prefix @param {number} revision */
export const firstLine = (prefix, revision) =>
  line({ format: FORMAT, version: 1, revision, ...textField("prefix", prefix) });

/** @param {Entry} entry @param {number} [ttl] Unknown without a leader. */
export function keyLine({ key, value, lease }, ttl) {
  const id = hexId(lease).replace(
    /^(-?)(.*)/,
    (_, sign, digits) => sign + digits.padStart(16 - sign.length, "0"),
  );
  // The member rounds seconds down, and in the file 0 means that the lease has ended.
  const seconds = ttl === 0 ? 1 : ttl && Math.max(0, ttl);
  const leased = lease !== NO_LEASE && { lease: id, ttl: seconds };
  return line({ ...textField("key", key), ...textField("value", value), ...leased });
}

/** @param {number} count */
export const lastLine = (count) => line({ end: true, count });
