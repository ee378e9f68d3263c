// Two values side by side, with unchanged stretches left out.
import { encode, escaped, textOf } from "../text/bytes.js";
import { align } from "../text/diff.js";
import { isJson, prettyJson } from "../text/formats.js";
import { button, div, fill, h, loading } from "../ui/dom.js";
import { decode, isKubernetes } from "./kubernetes.js";

const CONTEXT_LINES = 3;
const MAX_ROWS = 200;

/** Long lines are cut into pieces, so that a row is cheap to lay out. @param {string} text */
function linesOf(text) {
  const lines = (isJson(text) ? prettyJson(text) : text).split("\n");
  return text ? lines.flatMap((line) => line.match(/.{1,200}/gsu) ?? [""]) : [];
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
    : align(linesOf(a), linesOf(b));
  const differs = pairs.map(([a, b]) => a !== b);
  /** @param {"del" | "ins" | "span"} tag @param {string} [line] */
  const cell = (tag, line) =>
    line === undefined ? h("span", {}) : h(tag, {}, (binary ? escaped(line) : line) || " ");
  const rows = [];
  let next = 0;
  for (const [at, [before, after]] of pairs.entries()) {
    if (!differs.slice(Math.max(0, at - CONTEXT_LINES), at + CONTEXT_LINES + 1).includes(true)) continue;
    if (rows.length >= MAX_ROWS) {
      rows.push(div("gap", "Further differences are not shown."));
      break;
    }
    if (at > next) rows.push(div("gap", "⋯"));
    rows.push([cell(differs[at] ? "del" : "span", before), cell(differs[at] ? "ins" : "span", after)]);
    next = at + 1;
  }
  if (rows.length === 0) rows.push(div("gap", left === right ? whenEqual : "Only white space differs."));
  return div("card diff", h("b", {}, leftTitle), h("b", {}, rightTitle), rows);
}
