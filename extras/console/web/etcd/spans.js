// Ranges of keys.

export const NO_END = "\0";

/** @param {Bytes} prefix @returns {Span} */
export function prefixSpan(prefix) {
  let last = prefix.length - 1;
  while (prefix[last] === "\xff") last--;
  const end = last < 0 ? NO_END : prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
  return { start: prefix || "\0", end };
}

/** @param {Bytes} key @returns {Span} */
export const keySpan = (key) => ({ start: key, end: `${key}\0` });

/** @param {Bytes} key @param {Bytes} end */
const isBelow = (key, end) => end === NO_END || key < end;

/** @param {Span} span @param {Bytes} key */
export const contains = (span, key) => span.start <= key && isBelow(key, span.end);

/** The parts of `spans` inside `bounds`. @param {Span[]} spans @param {Span} bounds */
export function clip(spans, bounds) {
  return spans
    .map(({ start, end }) => ({
      start: start > bounds.start ? start : bounds.start,
      end: end !== NO_END && isBelow(end, bounds.end) ? end : bounds.end,
    }))
    .filter(({ start, end }) => isBelow(start, end));
}

/** Whether sorted, disjoint `spans` leave no gap in `span`. @param {Span[]} spans @param {Span} span */
export function covers(spans, span) {
  const parts = clip(spans, span);
  return (
    parts.at(-1)?.end === span.end &&
    parts.every(({ start }, at) => start === (parts[at - 1]?.end ?? span.start))
  );
}

/** The parts of `spans` from `end` on. @param {Span[]} spans @param {Bytes} end */
export const after = (spans, end) => (end === NO_END ? [] : clip(spans, { start: end, end: NO_END }));

/** The same keys as sorted spans that do not overlap. @param {Span[]} spans */
export function disjoint(spans) {
  /** @type {Span[]} */
  const result = [];
  for (const span of spans.toSorted((a, b) => (a.start < b.start ? -1 : 1))) {
    result.push(...after([span], result.at(-1)?.end ?? ""));
  }
  return result;
}

/** @param {Span} span */
export const toWire = ({ start, end }) => ({
  key: btoa(start),
  range_end: end === `${start}\0` ? "" : btoa(end),
});
