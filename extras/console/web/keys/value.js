// Shows a value in a chosen format, one bounded part at a time.
import { characterStart, escaped, textOf, toArray } from "../text/bytes.js";
import { hexDump, isJson, jsonAsYaml, prettyJson } from "../text/formats.js";
import { button, div, download, fill, h, loading, note, tabs } from "../ui/dom.js";
import { decode, isKubernetes } from "./kubernetes.js";

const PART_LENGTH = 16_384;
/** Any number of accents can follow a letter, and a part must stay small. */
const MAX_GRAPHEME_LENGTH = 100;
/** A name, a string or a literal of JSON or YAML. */
const TOKEN =
  /((?:"[^"\n]{0,200}"|\b[\w./-]{1,200})(?=:\s))|("(?:[^"\\\n]|\\.)*"?)|((?<=\s)(?:-?\d[\d.e+-]*|true|false|null)(?=,?$))/m;

/** @param {string} text */
function highlight(text) {
  const classes = ["", "name", "string", "literal"];
  return text
    .split(TOKEN)
    .map((part, at) => (part && at % 4 ? h("span", { class: classes[at % 4] }, part) : part));
}

/** The offset at or just before `at` where `text` can be cut without splitting a character. @param {string} text @param {number} at */
function graphemeStart(text, at) {
  const start = new Intl.Segmenter().segment(text).containing(at)?.index ?? at;
  return at - start < MAX_GRAPHEME_LENGTH ? start : at;
}

/** What the user chose; the caller keeps it across updates. @typedef {{format: string, page: number, revealed?: boolean}} Position */

/** @param {Bytes} value @param {Position} position @returns {Child} */
export function valueView(value, position = { format: "", page: 0 }) {
  if (!isKubernetes(value)) return formatted(value, position);
  return loading(async () => {
    const { yaml, redacted, note: remark } = await decode(value);
    const element = div("stack");
    const show = (revealed = false) => {
      position.revealed = revealed;
      const toggle = redacted && button(`${revealed ? "Hide" : "Show"} the data`, () => show(!revealed));
      const hidden = redacted !== undefined && !revealed;
      const object = { yaml: hidden ? redacted : yaml, hidden, toggle };
      fill(element, remark && div("banner", remark), formatted(value, position, object));
    };
    show(position.revealed);
    return element;
  });
}

/** @param {Bytes} value @param {Position} position @param {{yaml?: string, hidden?: boolean, toggle?: Child}} object */
function formatted(value, position, { yaml, hidden, toggle } = {}) {
  const text = textOf(value);
  const json = text !== undefined && isJson(text);
  let formats =
    text === undefined ? ["Hex", "Text"] : json ? ["JSON", "YAML", "Text", "Hex"] : ["Text", "YAML", "Hex"];
  if (yaml) formats = [...new Set(["YAML", ...(hidden ? [] : formats)])];
  const [output, pager] = [h("pre", { class: "card value", tabindex: 0 }), div("row")];
  /** The text of the YAML tab. The other tabs only lay out the stored bytes. */
  let shownYaml = "";
  const save = () =>
    position.format === "YAML" ? download("value.yaml", [shownYaml]) : download("value", [toArray(value)]);
  /** @param {string} format */
  const show = (format) => {
    position.format = format;
    const structured = format === "JSON" || format === "YAML";
    let source = format === "Hex" ? value : (text ?? value);
    if (yaml && format === "YAML") source = yaml;
    else if (json && structured) source = format === "JSON" ? prettyJson(source) : jsonAsYaml(source);
    shownYaml = source;
    const parts = Math.max(1, Math.ceil(source.length / PART_LENGTH));
    const label = note();
    const isText = text !== undefined || Boolean(yaml && format === "YAML");
    const startOf = (page = 0) => {
      const at = page * PART_LENGTH;
      if (format === "Hex") return at;
      return isText ? graphemeStart(source, at) : characterStart(source, at);
    };
    const turn = (by = 0) => {
      position.page = (Math.min(position.page, parts - 1) + by + parts) % parts;
      const offset = startOf(position.page);
      const part = source.slice(offset, startOf(position.page + 1));
      if (format === "Hex") fill(output, hexDump(part, offset));
      else fill(output, structured ? highlight(part) : text === undefined ? escaped(part) : part);
      fill(label, `Part ${position.page + 1} of ${parts}`);
    };
    output.classList.toggle("hex", format === "Hex");
    fill(pager, parts > 1 && [button("Previous", () => turn(-1)), label, button("Next", () => turn(1))]);
    turn();
  };
  const first = formats.includes(position.format) ? position.format : formats[0];
  return [
    div(
      "row heading",
      tabs(formats, first, show),
      pager,
      div("row", toggle, !hidden && button("Download", save)),
    ),
    output,
  ];
}
