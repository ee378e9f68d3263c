// Aligns two lists of lines by their longest common subsequence.

/** Beyond this, the differing middle is paired line by line. */
const MAX_CELLS = 1_000_000;

/** @typedef {[string | undefined, string | undefined]} Pair */

/** @param {string[]} a @param {string[]} b @returns {Pair[]} */
const zip = (a, b) => Array.from({ length: Math.max(a.length, b.length) }, (_, at) => [a[at], b[at]]);

/** @param {string[]} a @param {string[]} b */
export function align(a, b) {
  const shorter = Math.min(a.length, b.length);
  let [head, tail] = [0, 0];
  while (head < shorter && a[head] === b[head]) head++;
  while (head + tail < shorter && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  const [first, last] = [a.slice(0, head), a.slice(a.length - tail)];
  const middle = alignMiddle(a.slice(head, a.length - tail), b.slice(head, b.length - tail));
  return zip(first, first).concat(middle, zip(last, last));
}

/** @param {string[]} a @param {string[]} b */
function alignMiddle(a, b) {
  const width = b.length + 1;
  if ((a.length + 1) * width > MAX_CELLS) return zip(a, b);
  const common = new Uint16Array((a.length + 1) * width);
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      const at = i * width + j;
      common[at] = a[i] === b[j] ? common[at + width + 1] + 1 : Math.max(common[at + width], common[at + 1]);
    }
  }
  const runs = [];
  let [i, j, doneA, doneB] = [0, 0, 0, 0];
  while (i < a.length && j < b.length) {
    if (a[i] === b[j]) {
      runs.push(zip(a.slice(doneA, i), b.slice(doneB, j)), zip([a[i]], [b[j]]));
      [doneA, doneB] = [++i, ++j];
    } else if (common[(i + 1) * width + j] >= common[i * width + j + 1]) i++;
    else j++;
  }
  return [...runs, zip(a.slice(doneA), b.slice(doneB))].flat();
}
