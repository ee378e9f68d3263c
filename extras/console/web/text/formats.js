// JSON, YAML and hex views. They work on tokens: JSON.parse would round 64-bit numbers and reorder keys.
import { hexByte } from "./bytes.js";

/** Deeper levels are not indented further, which keeps the output linear in the input. */
const MAX_DEPTH = 32;

/** The strings, literals and punctuation of valid JSON. @param {string} json */
export const tokens = (json) =>
  json.match(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/gs) ?? [];

/** @param {number} depth */
const newline = (depth) => `\n${"  ".repeat(Math.min(depth, MAX_DEPTH))}`;

/** Whether `text` is a JSON object or array. @param {string} text */
export function isJson(text) {
  try {
    return JSON.parse(text) instanceof Object;
  } catch {
    return false;
  }
}

/** @param {string} json */
export function prettyJson(json) {
  let depth = 0;
  const parts = tokens(json).map((token) => {
    if (token === "{" || token === "[") return token + newline(++depth);
    if (token === "}" || token === "]") return newline(--depth) + token;
    if (token === ",") return token + newline(depth);
    return token === ":" ? ": " : token;
  });
  return parts.join("");
}

/** @param {string} json */
export function jsonAsYaml(json) {
  /** @type {string[]} */
  const open = [];
  const all = tokens(json);
  const opens = (token = "") => token === "{" || token === "[";
  let yaml = "";
  for (const [at, token] of all.entries()) {
    // JSON is valid YAML.
    if (opens(token) && open.push(token) > MAX_DEPTH) return json;
    if (opens(token) || token === ",") {
      if (token === "," || all[at - 1] === ":") yaml += newline(open.length - 1);
      if (open.at(-1) === "[") yaml += "- ";
    } else if (token === "}" || token === "]") open.pop();
    else if (token === ":") yaml += opens(all[at + 1]) ? ":" : ": ";
    else yaml += token.replace(/^"(?!(?:true|false|null|yes|no|on|off|y|n)")([a-z/][\w./-]*)"$/i, "$1");
  }
  return yaml;
}

/** @param {Bytes} bytes @param {number} offset */
export function hexDump(bytes, offset) {
  return bytes.replace(/.{1,16}/gs, (row, at) => {
    const hex = Array.from(row, hexByte).join(" ").padEnd(47);
    return `${(offset + at).toString(16).padStart(8, "0")}  ${hex}  ${row.replace(/[^ -~]/g, ".")}\n`;
  });
}
