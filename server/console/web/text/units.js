// Numbers for people.

const format = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });

/** @param {number | string} value */
export const number = (value) => format.format(Number(value));

/** @param {number} count */
export const keys = (count) => `${number(count)} ${count === 1 ? "key" : "keys"}`;

/** @param {number | string} bytes */
export function size(bytes = 0) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, Number(bytes))) / 10));
  return `${number(Number(bytes) / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** @param {number | string} seconds */
export function duration(seconds = 0) {
  const s = Math.max(0, Number(seconds));
  if (s >= 3600) return `${Math.floor(s / 3600)} h ${Math.floor(s / 60) % 60} min`.replace(" 0 min", "");
  return s >= 60 ? `${Math.floor(s / 60)} min ${s % 60} s` : `${s} s`;
}

/** A date and time in the browser's zone. @param {number} [time] In Unix milliseconds. */
export function localTime(time) {
  if (time === undefined) return "unknown";
  const shifted = new Date(time - new Date(time).getTimezoneOffset() * 60_000);
  return shifted.toISOString().slice(0, 19).replace("T", " ");
}

export const timeZone = () => Intl.DateTimeFormat().resolvedOptions().timeZone;

/** The share of the quota above which the database counts as nearly full, as in etcdctl doctor. */
const NEARLY_FULL = 0.9;

/** @param {Wire.Status} status */
export const isNearlyFull = ({ dbSizeInUse, dbSizeQuota }) =>
  Number(dbSizeQuota) > 0 && Number(dbSizeInUse) > NEARLY_FULL * Number(dbSizeQuota);

/** A member or lease ID as etcdctl prints it. @param {string} id */
export const hexId = (id) => BigInt(id).toString(16);
