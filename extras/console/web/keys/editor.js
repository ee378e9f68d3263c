// The fields for a key's name and value. What the user does not change keeps its bytes.
import { encode, escaped, fromArray, textOf, unescaped } from "../text/bytes.js";
import { isJson, prettyJson } from "../text/formats.js";
import { withLineEnds } from "../text/lines.js";
import { size } from "../text/units.js";
import { field, input } from "../ui/dialog.js";
import { button, div, fill, h, note } from "../ui/dom.js";
import { isKubernetes } from "./kubernetes.js";

/** A text area becomes sluggish beyond this. */
const MAX_EDITED_BYTES = 128 << 10;
const MAX_FILE_BYTES = 16 << 20;

/** A name, in which `\xNN` is a byte; it says so when that is typed. @param {string} label @param {Bytes} key */
export function nameField(label, key, attributes = {}) {
  const name = input(label, { class: "mono", value: escaped(key), ...attributes });
  const [element, hint] = [field(name), h("small", {})];
  name.oninput = () => {
    const [escape] = name.value.match(/\\x(?!5c)[\da-fA-F]{2}/) ?? [];
    fill(hint, escape && `${escape} stands for one byte here. Write \\x5c for a backslash.`);
  };
  element.append(hint);
  return { element, control: name, read: () => unescaped(name.value) };
}

/** @param {Bytes} value @param {() => void} unlock */
function binaryWarning(value, unlock) {
  const text = isKubernetes(value)
    ? "This is a Kubernetes object. One changed byte can make the API server fail for all objects of its kind. Use kubectl edit."
    : "This value is binary. Lengths and checksums in it do not follow your changes, so its readers may fail.";
  return div("banner", text, button("Edit the bytes anyway", unlock, "danger"));
}

/** @param {Bytes} value */
export function valueEditor(value) {
  const text = textOf(value);
  const large = value.length > MAX_EDITED_BYTES;
  const area = h("textarea", {
    "aria-label": "Value",
    rows: 10,
    spellcheck: "false",
    autofocus: value !== "",
  });
  if (!large) area.value = text ?? escaped(value);
  const untouched = area.value;
  const file = input("Value from a file", { type: "file" });
  file.onchange = () => (area.disabled = file.value !== "");
  const read = async () => {
    const chosen = file.files?.[0];
    if (chosen && chosen.size > MAX_FILE_BYTES)
      throw new Error(`The file is larger than ${size(MAX_FILE_BYTES)}.`);
    if (chosen) return fromArray(new Uint8Array(await chosen.arrayBuffer()));
    if (area.value === untouched) return value;
    return text === undefined ? unescaped(area.value) : encode(withLineEnds(area.value, text));
  };
  const indent = button("Indent JSON", () => {
    area.value = prettyJson(area.value);
    area.dispatchEvent(new Event("input", { bubbles: true }));
  });
  area.oninput = () => (indent.disabled = !isJson(area.value));
  const element = div("stack");
  const unlock = () => {
    const hint = text === undefined ? "\\xNN stands for one byte." : "";
    fill(element, field(area, hint), isJson(area.value) && div("", indent));
    area.focus();
  };
  if (large)
    fill(
      element,
      note(
        `${size(value.length)} is too large to edit here. Download the value, and choose the changed file.`,
      ),
    );
  else if (text === undefined || isKubernetes(value)) fill(element, binaryWarning(value, unlock));
  else unlock();
  return { element, file, read };
}

/** Why `value` is not the JSON that it seems meant to be. @param {Bytes} value @param {Bytes} key @param {Bytes} before */
export function jsonError(value, key, before) {
  const text = textOf(value);
  const meant = before ? isJson(before) : key.endsWith(".json") || /^\s*(\{|\[\s*["{[\d])/.test(value);
  if (!meant || value === before) return undefined;
  try {
    JSON.parse(text ?? "\0");
    return undefined;
  } catch (error) {
    return text === undefined ? "it is binary" : /** @type {Error} */ (error).message;
  }
}
