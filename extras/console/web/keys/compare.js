// Two values side by side, with unchanged stretches left out.
import { encode, escaped, textOf } from "../text/bytes.js";
import { align } from "../text/diff.js";
import { isJson, prettyJson } from "../text/formats.js";
import { button, div, fill, h, loading } from "../ui/dom.js";
import { decode, isKubernetes } from "./kubernetes.js";

const CONTEXT_LINES = 3;
const MAX_ROWS = 200;

/** Long lines are cut into pieces, so that a row is cheap to lay out. Cuts at commas keep the pieces of both sides in step. @param {string} text */
function linesOf(text) {
  const pieces = (line = "") => (line.length > 200 && line.match(/[^,]{0,199},|[^,]{1,200}/gu)) || [line];
  return text ? text.split("\n").flatMap(pieces) : [];
}

/** JSON is indented only if both sides can be, because otherwise every line would differ. @param {string[]} texts */
function alignTexts(...texts) {
  const indented = texts.every((text) => !text || isJson(text));
  const [a, b] = texts.map((text) => linesOf(indented ? prettyJson(text) : text));
  return align(a, b);
}

/** Whether two lines differ only in what cannot be seen, such as a carriage return. @param {string} [a] @param {string} [b] */
function lookAlike(a, b) {
  const look = (line = "") => line.replace(/\p{C}/gu, "").trimEnd();
  return a !== undefined && b !== undefined && a !== b && look(a) === look(b);
}

/** @param {[string, Bytes]} left A title and a value. @param {[string, Bytes]} right */
export function compare(left, right) {
  if (!isKubernetes(left[1]) && !isKubernetes(right[1])) return table(left, right);
  return loading(async () => {
    const objects = await Promise.all([decode(left[1]), decode(right[1])]);
    const secret = objects.some(({ redacted }) => redacted);
    const remarks = [...new Set(objects.map(({ note }) => note))].map((note) => note && div("banner", note));
    const element = div("stack");
    const show = (revealed = false) => {
      const [a, b] = [left, right].map(([, value], at) => {
        const text = (!revealed && objects[at].redacted) || objects[at].yaml;
        return text ? encode(text) : value;
      });
      const unseen = secret && !revealed ? "Only hidden data differs." : "Only the encoding differs.";
      const toggle = button(`${revealed ? "Hide" : "Show"} the data`, () => show(!revealed));
      const diff = table([left[0], a], [right[0], b], left[1] === right[1] ? undefined : unseen);
      fill(element, remarks, diff, secret && div("", toggle));
    };
    show();
    return element;
  });
}

/** @param {[string, Bytes]} left @param {[string, Bytes]} right */
function table([leftTitle, left], [rightTitle, right], whenEqual = "The values are equal.") {
  const [a, b] = [textOf(left), textOf(right)];
  const binary = a === undefined || b === undefined;
  const pairs = binary
    ? align(left.match(/.{1,16}/gs) ?? [], right.match(/.{1,16}/gs) ?? [])
    : alignTexts(a, b);
  const differs = pairs.map(([a, b]) => a !== b);
  /** @param {"del" | "ins" | "span"} tag @param {string} [line] @param {string} [other] */
  const cell = (tag, line, other) => {
    if (line === undefined) return h("span", {});
    if (binary) return h(tag, {}, escaped(line));
    return h(tag, {}, (lookAlike(line, other) ? escaped(encode(line)) : line) || " ");
  };
  const rows = [];
  let next = 0;
  for (const [at, [before, after]] of pairs.entries()) {
    if (!differs.slice(Math.max(0, at - CONTEXT_LINES), at + CONTEXT_LINES + 1).includes(true)) continue;
    if (rows.length >= MAX_ROWS) {
      rows.push(div("gap", "Further differences are not shown."));
      break;
    }
    if (at > next) rows.push(div("gap", "⋯"));
    rows.push([
      cell(differs[at] ? "del" : "span", before, after),
      cell(differs[at] ? "ins" : "span", after, before),
    ]);
    next = at + 1;
  }
  if (!binary && pairs.some(([a, b]) => lookAlike(a, b) && a?.endsWith("\r") !== b?.endsWith("\r")))
    rows.push(div("gap", "The line ends differ: \\x0d is the CR of CR LF."));
  if (rows.length === 0) rows.push(div("gap", left === right ? whenEqual : "Only white space differs."));
  return div("card diff", h("b", {}, leftTitle), h("b", {}, rightTitle), rows);
}
