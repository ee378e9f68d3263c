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

/**
 * A date and time in the browser's zone. It is rounded up to a second, as in etcdctl history, so that the state at
 * the time shown for a change includes that change.
 * @param {number} [time] In Unix milliseconds.
 */
export function localTime(time) {
  if (time === undefined) return "unknown";
  const rounded = Math.ceil(time / 1000) * 1000;
  const shifted = new Date(rounded - new Date(rounded).getTimezoneOffset() * 60_000);
  return shifted.toISOString().slice(0, 19).replace("T", " ");
}

/** The Unix milliseconds of a date and time in the browser's zone. @param {string} text As in `2030-01-31T09:14`. */
export function parseLocalTime(text) {
  const time = new Date(text).getTime();
  const isShownAsText = (minutes = 0) =>
    localTime(time + minutes * 60_000).startsWith(text.replace("T", " "));
  // `Date` moves a time that the clocks have skipped, and takes the first of two that read the same.
  if (!isShownAsText() || [30, 60, 120].some(isShownAsText))
    throw new Error(
      "The clocks were changed then, so that time occurred twice or never. Choose a change from the list.",
    );
  return time;
}

export const timeZone = () => Intl.DateTimeFormat().resolvedOptions().timeZone;

/** The share of the quota above which the database counts as nearly full, as in etcdctl doctor. */
const NEARLY_FULL = 0.9;

/** @param {Wire.Status} status */
export const isNearlyFull = ({ dbSizeInUse, dbSizeQuota }) =>
  Number(dbSizeQuota) > 0 && Number(dbSizeInUse) > NEARLY_FULL * Number(dbSizeQuota);

/** A member or lease ID as etcdctl prints it. @param {string} id */
export const hexId = (id) => BigInt(id).toString(16);
