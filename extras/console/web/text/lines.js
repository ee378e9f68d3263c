// Line ends. A text area turns CR LF and CR into LF, so they are put back before a value is stored.
import { align } from "./diff.js";

const LINE_END = /\r\n|\r|\n/g;

/** `edited` with the line ends of `original`. New lines get its most common one. @param {string} edited @param {string} original */
export function withLineEnds(edited, original) {
  const ends = original.match(LINE_END) ?? [];
  const count = (end = "") => ends.filter((each) => each === end).length;
  const usual = ["\n", "\r\n", "\r"].reduce((best, end) => (count(end) > count(best) ? end : best));
  const lines = edited.split("\n");
  if (count(usual) === ends.length) return lines.join(usual);
  let [text, oldAt, left] = ["", 0, lines.length];
  for (const [before, after] of align(original.split(LINE_END), lines)) {
    const end = before === undefined ? usual : (ends[oldAt++] ?? usual);
    if (after !== undefined) text += after + (--left > 0 ? end : "");
  }
  return text;
}
