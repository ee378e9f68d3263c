// The files of export and import: lines of JSON as `etcdctl export` writes them, `etcdctl get -w json`, and
// `consul kv export`. A file is checked whole, and an error names its line or entry.
import { NO_LEASE } from "../etcd/leases.js";
import { brief, encode, textOf } from "../text/bytes.js";
import { hexId, number } from "../text/units.js";
import { messageOf } from "../ui/dom.js";

const FORMAT = "oxetcd-export";
const FIELDS = ["key", "key_base64", "value", "value_base64", "lease", "ttl"];

/** @typedef {Record<string, unknown>} Fields */
/** @typedef {{records: Incoming[], prefix: Bytes, remark?: string}} Contents */

/** @param {string} name @param {Bytes} bytes */
function textField(name, bytes) {
  const text = textOf(bytes);
  return text === undefined ? { [`${name}_base64`]: btoa(bytes) } : { [name]: text };
}

/** @param {object} fields */
const line = (fields) => `${JSON.stringify(fields)}\n`;

/** @param {Bytes} prefix @param {number} revision */
export const firstLine = (prefix, revision) =>
  line({ format: FORMAT, version: 1, revision, ...textField("prefix", prefix) });

/** @param {Entry} entry @param {number} [ttl] Unknown without a leader. */
export function keyLine({ key, value, lease }, ttl) {
  const id = hexId(lease).replace(
    /^(-?)(.*)/,
    (_, sign, digits) => sign + digits.padStart(16 - sign.length, "0"),
  );
  const leased = lease !== NO_LEASE && { lease: id, ttl: ttl && Math.max(0, ttl) };
  return line({ ...textField("key", key), ...textField("value", value), ...leased });
}

/** @param {number} count */
export const lastLine = (count) => line({ end: true, count });

/** Prefixes an error with where it is. @template T @param {string} place @param {() => T} read */
function at(place, read) {
  try {
    return read();
  } catch (cause) {
    throw new Error(`${place}: ${messageOf(cause)}`, { cause });
  }
}

/** UTF-8 or UTF-16, with or without a byte-order mark. @param {Uint8Array} bytes */
function textOfFile(bytes) {
  const [a, b] = bytes;
  const label =
    (a === 0xff && b === 0xfe) || b === 0
      ? "utf-16le"
      : (a === 0xfe && b === 0xff) || a === 0
        ? "utf-16be"
        : "utf-8";
  try {
    return new TextDecoder(label, { fatal: true }).decode(bytes);
  } catch (cause) {
    const lines = new TextDecoder(label).decode(bytes).split("\ufffd")[0].split("\n");
    throw new Error(`Line ${lines.length}: the text is not valid ${label.toUpperCase()}.`, { cause });
  }
}

/** @param {unknown} value @returns {Fields} */
function objectOf(value) {
  if (!(value instanceof Object) || Array.isArray(value)) throw new Error("this is not a JSON object.");
  return /** @type {Fields} */ (value);
}

/** @param {unknown} value @param {string} name @returns {Bytes} */
function fromBase64(value, name) {
  try {
    if (typeof value === "string") return atob(value);
  } catch {
    // Reported below.
  }
  throw new Error(`"${name}" is not base64.`);
}

/** The field `name`, or `name_base64`. @param {Fields} fields @param {string} name @returns {Bytes} */
function bytesIn(fields, name) {
  const [text, binary] = [fields[name], fields[`${name}_base64`]];
  if ((text === undefined) === (binary === undefined))
    throw new Error(`it needs either "${name}" or "${name}_base64".`);
  if (binary !== undefined) return fromBase64(binary, `${name}_base64`);
  if (typeof text !== "string" || /\p{Cs}/u.test(text))
    throw new Error(`"${name}" is not a string of valid text.`);
  return encode(text);
}

/** @param {Fields} fields @returns {Incoming} */
function recordOf(fields) {
  const unknown = Object.keys(fields).find((name) => !FIELDS.includes(name));
  if (unknown !== undefined) throw new Error(`the field "${unknown.slice(0, 50)}" is unknown.`);
  const { lease = "0", ttl = 0 } = fields;
  if (typeof lease !== "string" || !/^-?[\da-f]{1,16}$/i.test(lease))
    throw new Error('"lease" is not an ID in hex.');
  if (typeof ttl !== "number" || !Number.isSafeInteger(ttl))
    throw new Error('"ttl" is not a number of seconds.');
  const id = String(
    BigInt.asIntN(64, BigInt(`0x${lease.replace("-", "")}`) * (lease.startsWith("-") ? -1n : 1n)),
  );
  if (id === NO_LEASE && "ttl" in fields) throw new Error('"ttl" needs a "lease".');
  return { key: bytesIn(fields, "key"), value: bytesIn(fields, "value"), lease: id, ttl };
}

/** The text of each object, by its line. An indented one has its braces on lines of their own. @param {string} text */
function objectsIn(text) {
  /** @type {{number: number, source: string}[]} */
  const objects = [];
  let open = false;
  for (const [index, raw] of text.split("\n").entries()) {
    // This also removes the byte-order marks of concatenated files.
    const source = raw.trim();
    if (open) objects[objects.length - 1].source += `\n${source}`;
    else if (source) objects.push({ number: index + 1, source });
    open = source === "{" || (open && source !== "}");
  }
  return objects;
}

/** @param {string} text @returns {Contents} */
function readLines(text) {
  /** @type {Contents} */
  const contents = { records: [], prefix: "" };
  const { records } = contents;
  /** The number of records before the export that has begun and not ended. @type {number | undefined} */
  let before;
  /** @type {Set<Bytes>} */
  const prefixes = new Set();
  let place = "";
  for (const object of objectsIn(text)) {
    at((place = `Line ${object.number}`), () => {
      const fields = objectOf(JSON.parse(object.source));
      if ("format" in fields) {
        if (before !== undefined) throw new Error("the export before this one is cut off.");
        if (fields.format !== FORMAT || fields.version !== 1)
          throw new Error(`this is not version 1 of ${FORMAT}.`);
        prefixes.add("prefix" in fields || "prefix_base64" in fields ? bytesIn(fields, "prefix") : "");
        before = records.length;
      } else if (fields.end === true) {
        const found = records.length - (before ?? 0);
        if (fields.count !== found)
          contents.remark = `${place} counts ${fields.count} keys, but the export has ${found}. Was it edited?`;
        before = undefined;
      } else records.push({ ...recordOf(fields), place });
    });
  }
  if (before !== undefined)
    throw new Error(`${place}: the file is cut off here; the last line of the export is missing.`);
  return { ...contents, prefix: prefixes.size === 1 ? [...prefixes][0] : "" };
}

/** Entries whose value is base64, and absent if empty. @param {unknown} list @param {(fields: Fields) => {key: Bytes, lease: string}} read */
function readEntries(list, read) {
  if (!Array.isArray(list)) throw new Error('"kvs" is not a list.');
  return list.map((entry, index) => {
    const place = `Entry ${index + 1}`;
    return at(place, () => ({
      ...read(objectOf(entry)),
      value: fromBase64(entry.value ?? "", "value"),
      place,
    }));
  });
}

/** @param {string} text */
function parseDocument(text) {
  try {
    return JSON.parse(text);
  } catch (cause) {
    const position = Number(messageOf(cause).match(/position (\d+)/)?.[1] ?? NaN);
    const place = Number.isNaN(position) ? "The file" : `Line ${text.slice(0, position).split("\n").length}`;
    throw new Error(`${place}: ${messageOf(cause)}`, { cause });
  }
}

/** @param {string} text @returns {Contents} */
function readConsul(text) {
  let flagged = 0;
  const records = readEntries(parseDocument(text), (fields) => {
    // In any other list a value that is plain text could pass for base64.
    if (!("flags" in fields && "value" in fields))
      throw new Error('an export of Consul has "key", "flags" and "value".');
    if (fields.flags) flagged++;
    return { key: bytesIn(fields, "key"), lease: NO_LEASE };
  });
  return {
    records,
    prefix: "",
    remark: flagged ? `etcd has no place for Consul's flags; ${number(flagged)} are dropped.` : "",
  };
}

/** @param {string} text @returns {Contents} */
function readRange(text) {
  // JSON.parse would round the IDs.
  const { kvs = [], more } = parseDocument(text.replace(/("lease"\s*:\s*)(-?\d+)/g, '$1"$2"'));
  const records = readEntries(kvs, ({ key, lease = NO_LEASE }) => {
    if (typeof lease !== "string" || !/^-?\d+$/.test(lease)) throw new Error('"lease" is not an ID.');
    return { key: fromBase64(key, "key"), lease };
  });
  const remark = [
    more && "The file was written with --limit, and lacks further keys.",
    records.length > 0 &&
      records.every(({ value }) => !value) &&
      "All values are empty, as with --keys-only.",
  ];
  return { records, prefix: "", remark: remark.filter(Boolean).join(" ") };
}

/** @param {Uint8Array} bytes */
export function readFile(bytes) {
  const whole = textOfFile(bytes);
  // Ctrl+Z, which `copy` appends on Windows.
  const text = whole.endsWith("\x1a") ? whole.slice(0, -1) : whole;
  // An export that fails at once leaves such a file.
  if (!text.trim()) throw new Error("The file is empty.");
  const read = /^\s*\[/.test(text)
    ? readConsul
    : /^\s*\{\s*"(header|kvs|count|more)"/.test(text)
      ? readRange
      : readLines;
  const contents = read(text);
  const seen = new Set();
  for (const { key, place } of contents.records) {
    if (!key) throw new Error(`${place}: the key is empty.`);
    if (seen.has(key)) throw new Error(`${place}: the key ${brief(key)} is in the file twice.`);
    seen.add(key);
  }
  return contents;
}
