// Reads an export: one JSON object on each line. Files in any other format are left to `etcdctl import`.
import { NO_LEASE } from "../etcd/leases.js";
import { brief, encode } from "../text/bytes.js";
import { tokens } from "../text/formats.js";
import { keys } from "../text/units.js";
import { messageOf } from "../ui/dom.js";
import { FORMAT } from "./file.js";

const KEY_FIELDS = ["key", "key_base64", "value", "value_base64", "lease", "ttl"];
const MAX_TTL = 9_000_000_000;
const OTHER_FILES = "The console reads only exports. For other files, use etcdctl import.";

/** @typedef {Record<string, unknown>} Fields */

/** @param {unknown} value */
const given = (value) => value !== undefined && value !== null;

/** Windows PowerShell redirects a program's output in UTF-16. @param {Uint8Array} bytes */
function textOfFile(bytes) {
  const [a, b] = bytes;
  const label = a === 0xff && b === 0xfe ? "utf-16le" : a === 0xfe && b === 0xff ? "utf-16be" : "utf-8";
  if (label === "utf-8" && bytes.includes(0))
    throw new Error("The file is not text in UTF-8, or in UTF-16 with a byte order mark. Save it as UTF-8.");
  try {
    return new TextDecoder(label, { fatal: true }).decode(bytes);
  } catch (cause) {
    const lines = new TextDecoder(label).decode(bytes).split("\ufffd")[0].split("\n");
    throw new Error(`Line ${lines.length}: the text is not valid ${label.toUpperCase()}.`, { cause });
  }
}

/** @param {string} line @returns {Fields} */
function parse(line) {
  const problem = "expected one JSON object on the line, without commas or comments.";
  if (!line.startsWith("{")) throw new Error(problem);
  try {
    return JSON.parse(line);
  } catch (cause) {
    throw new Error(problem, { cause });
  }
}

/** @param {Fields} fields @param {string[]} known */
function allow(fields, known) {
  const unknown = Object.keys(fields).find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`the field "${unknown.slice(0, 50)}" is unknown.`);
}

/** `undefined` unless `text` is base64, with or without its padding. @param {string} text */
function fromBase64(text) {
  try {
    const bytes = atob(text);
    return btoa(bytes).startsWith(text) ? bytes : undefined;
  } catch {
    return undefined;
  }
}

/** The field `name` as text, or else the field `name_base64`. @param {Fields} fields @param {string} name */
function bytesIn(fields, name) {
  const other = `${name}_base64`;
  if (given(fields[name]) === given(fields[other]))
    throw new Error(`it needs either "${name}" or "${other}".`);
  const text = fields[name] ?? fields[other];
  if (typeof text !== "string" || /\p{Cs}/u.test(text))
    throw new Error(`"${name}" is not a string of valid text.`);
  const bytes = given(fields[name]) ? encode(text) : fromBase64(text);
  if (bytes === undefined) throw new Error(`"${other}" is not base64.`);
  return bytes;
}

/** A lease ID in decimal. The file has it in hexadecimal, as a string. @param {unknown} hex */
function leaseIn(hex) {
  const [, sign, digits] = (typeof hex === "string" && hex.match(/^(-?)([\da-f]{1,16})$/i)) || [];
  if (!digits) throw new Error('"lease" is not an ID in hex.');
  return String(BigInt.asIntN(64, BigInt(`0x${digits}`) * (sign ? -1n : 1n)));
}

/** @param {Fields} fields @param {string} line @returns {Incoming} */
function recordOf(fields, line) {
  allow(fields, KEY_FIELDS);
  const key = bytesIn(fields, "key");
  const value = bytesIn(fields, "value");
  const lease = leaseIn(fields.lease ?? "0");
  const ttl = /^(-1|\d+)$/.test(String(fields.ttl ?? 0)) ? Number(fields.ttl ?? 0) : Infinity;
  if (!key) throw new Error("the key is empty.");
  if (ttl > MAX_TTL) throw new Error('"ttl" is not a number of seconds.');
  if (lease === NO_LEASE && given(fields.ttl)) throw new Error('"ttl" needs a "lease".');
  // `JSON.parse` silently keeps the last of two fields with one name.
  if (tokens(line).filter((token) => token === ":").length > Object.keys(fields).length)
    throw new Error("a field appears twice.");
  return { key, value, lease, ttl };
}

/** What the lines have said so far. They may be in any order, and from several exports. */
class Contents {
  /** @type {Map<Bytes, Incoming>} */
  records = new Map();
  /** The prefix in each first line. @type {Bytes[]} */
  prefixes = [];
  lastLines = 0;
  /** The sum of the counts in last lines. @type {number | undefined} */
  announced;

  /** @param {string} line @param {string} place */
  add(line, place) {
    const fields = parse(line);
    if ("format" in fields) {
      if (fields.format !== FORMAT || Number(fields.version) !== 1)
        throw new Error(`this is not version 1 of ${FORMAT}.`);
      this.prefixes.push(given(fields.prefix ?? fields.prefix_base64) ? bytesIn(fields, "prefix") : "");
    } else if (fields.end === true) {
      allow(fields, ["end", "count"]);
      this.lastLines++;
      if (given(fields.count)) this.announced = (this.announced ?? 0) + Number(fields.count);
    } else {
      const record = recordOf(fields, line);
      if (this.records.has(record.key)) throw new Error(`the key ${brief(record.key)} is in the file twice.`);
      this.records.set(record.key, { ...record, place });
    }
  }
}

/**
 * Checks a file whole; an error names its line. `prefixes` are those that its exports were made of.
 * @param {Uint8Array} bytes @param {number} maxKeys
 */
export function readFile(bytes, maxKeys) {
  const contents = new Contents();
  let place = "";
  for (const [at, text] of textOfFile(bytes).split("\n").entries()) {
    // This also drops the byte order marks of concatenated files, and the Ctrl+Z that `copy` on Windows appends.
    const line = text.trim();
    if (line === "" || line === "\x1a") continue;
    place = `Line ${at + 1}`;
    try {
      contents.add(line, place);
    } catch (cause) {
      throw new Error(`${place}: ${messageOf(cause)} ${OTHER_FILES}`, { cause });
    }
    if (contents.records.size > maxKeys)
      throw new Error(`The console imports up to ${keys(maxKeys)}. Use etcdctl import.`);
  }
  // An export that fails at once leaves such a file.
  if (!place) throw new Error("The file is empty.");
  const { records, prefixes, lastLines, announced = records.size } = contents;
  if (prefixes.length > lastLines)
    throw new Error(`${place}: the file is cut off here; the last line of the export is missing.`);
  const edited = `The file was edited: its last line counts ${announced} keys, but it has ${records.size}.`;
  return { records: [...records.values()], prefixes, remark: announced === records.size ? "" : edited };
}
