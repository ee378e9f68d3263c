// Reads a file to import, as etcdctl does.
import { NO_LEASE } from "../etcd/leases.js";
import { brief, encode, textOf } from "../text/bytes.js";
import { Scanner } from "../text/scanner.js";
import { keys, number } from "../text/units.js";
import { messageOf } from "../ui/dom.js";
import { Decoder, Rounding, SETTLE, UNSETTLED, fromBase64, integerOf } from "./doubts.js";
import { FORMAT } from "./file.js";

const KEY_FIELDS = ["key", "key_base64", "value", "value_base64", "lease", "ttl"];
const ETCD_FIELDS = ["key", "value", "lease", "create_revision", "mod_revision", "version"];
const MAX_TTL = 9_000_000_000n;
/** Of any list or object in a field but `kvs`. */
const MAX_OTHER_LENGTH = 64 << 10;

/** @typedef {Record<string, unknown>} Fields */
/** @typedef {"line" | "array" | "kvs"} Place */

/** @param {unknown} value */
const given = (value) => value !== undefined && value !== null;
/** @param {unknown} value */
const isNumber = (value) => typeof value === "bigint" || typeof value === "number";

/** @param {Uint8Array} bytes */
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

/** @param {Fields} fields @param {string[]} known */
function allow(fields, known) {
  const unknown = Object.keys(fields).find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`the field "${unknown.slice(0, 50)}" is unknown.`);
}

/** @param {Fields} fields @param {string} name */
function textIn(fields, name) {
  const text = fields[name] ?? "";
  if (typeof text !== "string" || /\p{Cs}/u.test(text))
    throw new Error(`"${name}" is not a string of valid text.`);
  return text;
}

/** @param {Fields} fields @param {string} name @param {Decoder} [decoder] */
function bytesIn(fields, name, decoder) {
  const other = `${name}_base64`;
  if (given(fields[name]) === given(fields[other]))
    throw new Error(`it needs either "${name}" or "${other}". ${UNSETTLED}`);
  const text = textIn(fields, name);
  if (given(fields[name])) return decoder ? decoder.decode(text, false) : encode(text);
  const bytes = fromBase64(textIn(fields, other), false);
  if (bytes === undefined) throw new Error(`"${other}" is not base64.`);
  return bytes;
}

class Reader {
  /** @type {Incoming[]} */
  records = [];
  /** @type {Bytes[]} */
  prefixes = [];
  ends = 0;
  /** The sum of the counts in last lines. @type {number | undefined} */
  announced;
  /** Those of `get` in the open list, or else outside all lists. @type {Bytes[]} */
  values = [];
  keysOnly = false;
  encodedKey = "";
  /** @type {string[]} */
  texts = [];
  flagged = 0;
  limited = false;
  /** It has only pieces of etcd's or Consul's output. */
  trimmed = false;
  rounding = new Rounding();
  /** Where the unfinished object began, or else the last one. */
  line = 1;

  /** @param {string} text @param {string} base64 @param {number} maxKeys */
  constructor(text, base64, maxKeys) {
    const stated = (name = "") => (base64 ? base64 === name || base64 === "both" : undefined);
    this.json = new Scanner(text);
    this.key = new Decoder("key", stated("keys"));
    this.value = new Decoder("value", stated("values"));
    this.maxKeys = maxKeys;
  }

  /** @param {Place} place */
  node(place) {
    const { json } = this;
    json.peek();
    const line = (this.line = json.line);
    if (json.take("[")) {
      const outer = this.values;
      this.values = [];
      json.items("]", () => this.node(place === "line" && !this.prefixes.length ? "array" : place));
      return this.endList(outer);
    }
    if (!json.take("{")) json.fail("one object per line, without commas or comments");
    /** @type {Fields} */
    const fields = Object.create(null);
    json.fields((name) => {
      if (name in fields) throw new Error(`the field "${name.slice(0, 50)}" appears twice.`);
      const end = json.at + MAX_OTHER_LENGTH;
      const check = () => json.at > end && allow({ ...fields, [name]: null }, []);
      fields[name] = name === "kvs" ? this.node("kvs") : json.value(check);
      this.line = line;
    });
    const record = this.entry(fields, place);
    if (!record) return;
    this.texts.push(`${fields.key} ${fields.value}`);
    const decoded =
      record.key === fields.key && this.key.stated === undefined && fromBase64(record.key, true);
    if (decoded && decoded.length !== 3 && textOf(decoded)) this.encodedKey ||= record.key.slice(0, 50);
    if (this.records.push({ ...record, place: `Line ${line}` }) > this.maxKeys)
      throw new Error(`the console imports up to ${keys(this.maxKeys)}. Use etcdctl import.`);
  }

  /** @param {Bytes[]} outer */
  endList(outer) {
    this.keysOnly ||= this.values.length > 0 && !this.values.some(Boolean);
    this.values = outer;
  }

  /** @param {Fields} fields @param {Place} place @returns {Incoming | void} */
  entry(fields, place) {
    if ("format" in fields) {
      if (fields.format !== FORMAT || integerOf(fields.version) !== 1n)
        throw new Error(`this is not version 1 of ${FORMAT}.`);
      this.prefixes.push(given(fields.prefix ?? fields.prefix_base64) ? bytesIn(fields, "prefix") : "");
    } else if (fields.end === true) {
      allow(fields, ["end", "count"]);
      this.ends++;
      if (given(fields.count)) this.announced = (this.announced ?? 0) + Number(fields.count);
    } else if ("header" in fields || "kvs" in fields) {
      allow(fields, ["header", "kvs", "count", "more"]);
      this.rounding.header(Object(fields.header));
      this.trimmed ||= !given(fields.header);
      this.limited = fields.more === true;
    } else if (
      place === "kvs" ||
      "create_revision" in fields ||
      "mod_revision" in fields ||
      this.cut(fields)
    ) {
      allow(fields, ETCD_FIELDS);
      this.trimmed ||= place !== "kvs";
      const record = { ...this.pair(fields, true), lease: this.rounding.lease(fields.lease ?? 0n) };
      this.values.push(record.value);
      return record;
    } else if ("flags" in fields) {
      allow(fields, ["key", "flags", "value", "namespace", "partition"]);
      if (!("value" in fields)) throw new Error('the field "value" is missing.');
      this.trimmed ||= place !== "array";
      this.flagged += Number(integerOf(fields.flags ?? 0n) !== 0n);
      return { ...this.pair(fields, false), lease: NO_LEASE };
    } else if (place === "array" && "value" in fields && this.value.stated === undefined) {
      throw new Error(`in a JSON array, keys and values may be text or base64. ${SETTLE}`);
    } else return this.exported(fields);
  }

  /** Whether jq has cut this from a key of `get -w json`. @param {Fields} fields */
  cut(fields) {
    const pair = Object.keys(fields).every((name) => /^(key|value)$/.test(name) || fields[name] === null);
    const { stated } = this.value;
    return stated !== undefined && ("version" in fields || isNumber(fields.lease) || (stated && pair));
  }

  /** A key of etcd or Consul. @param {Fields} fields @param {boolean} keyInBase64 */
  pair(fields, keyInBase64) {
    const key = this.key.decode(textIn(fields, "key"), keyInBase64);
    return { key, value: this.value.decode(textIn(fields, "value"), true) };
  }

  /** @param {Fields} fields @returns {Incoming} */
  exported(fields) {
    if ("version" in fields || isNumber(fields.lease))
      throw new Error(`an export has no "version" here, and its "lease" is in hex. ${UNSETTLED}`);
    allow(fields, KEY_FIELDS);
    const [, sign, digits] = String(fields.lease ?? "0").match(/^(-?)([\da-f]{1,16})$/i) ?? [];
    if (!digits) throw new Error('"lease" is not an ID in hex.');
    const lease = String(BigInt.asIntN(64, BigInt(`0x${digits}`) * (sign ? -1n : 1n)));
    const ttl = integerOf(fields.ttl ?? 0n);
    if (ttl === undefined || ttl < -1n || ttl > MAX_TTL) throw new Error('"ttl" is not a number of seconds.');
    if (lease === NO_LEASE && given(fields.ttl)) throw new Error('"ttl" needs a "lease".');
    const [key, value] = [this.key, this.value].map((each) =>
      bytesIn(fields, each.name, this.prefixes.length > this.ends && !each.stated ? undefined : each),
    );
    return { key, value, lease, ttl: Number(ttl) };
  }

  /** Throws if the file as a whole is not valid. */
  remarks() {
    const { announced, encodedKey, records, texts } = this;
    const headers = this.prefixes.length;
    if (headers > this.ends)
      throw new Error(`Line ${this.line}: the file is cut off here; the last line of the export is missing.`);
    /** @param {"leftEncoded" | "decodedTwice"} doubt */
    const fields = (doubt) =>
      [this.key, this.value].flatMap((each) => (each[doubt] ? `${each.name}s` : [])).join(" and ");
    const [encoded, twice] = [fields("leftEncoded"), fields("decodedTwice")];
    if (twice && this.trimmed) throw new Error(`The ${twice} may be base64, or decoded already. ${SETTLE}`);
    const typed = !twice && (this.key.typedIn || this.value.typedIn);
    const garbled = !headers && texts.some((text) => text.includes("\ufffd"));
    const left = encoded
      ? `The ${encoded}${headers ? " outside the export" : ""}`
      : encodedKey && `Keys such as "${encodedKey}"`;
    const apart = headers || !encoded ? "Import those lines on their own. " : "";
    this.endList([]);
    if (this.keysOnly)
      throw new Error("A response has no values, as with --keys-only. For empty values, use an export.");
    return [
      garbled && "The text may be garbled, as after jq's @base64d of binary values.",
      !(headers && announced === records.length) &&
        left &&
        `${left} look like base64, but are read as text. ${apart}${SETTLE}`,
      twice && `The ${twice} look like text, but are decoded as base64. ${SETTLE}`,
      typed && `"${typed}" looks like text, but is decoded as base64. Encode it if you typed it in.`,
      this.rounding.rounded.length && "The lease IDs are rounded, as by jq or JavaScript, and are not used.",
      (announced ?? records.length) !== records.length &&
        `The file was edited: its last line counts ${announced} keys, but it has ${records.length}.`,
      this.limited && "The file was written with --limit, and lacks further keys.",
      this.flagged && `etcd has no place for Consul's flags; ${number(this.flagged)} are dropped.`,
    ];
  }
}

/**
 * Checks a file whole; an error names its line.
 * @param {Uint8Array} bytes @param {string} base64 As `--base64` of etcdctl; empty to go by the format. @param {number} maxKeys
 */
export function readFile(bytes, base64, maxKeys) {
  const reader = new Reader(textOfFile(bytes), base64, maxKeys);
  // An export that fails at once leaves such a file.
  if (!reader.json.peek()) throw new Error("The file is empty.");
  try {
    while (reader.json.peek()) reader.node("line");
  } catch (cause) {
    throw new Error(`Line ${reader.line}: ${messageOf(cause)}`, { cause });
  }
  const remark = reader.remarks().filter(Boolean).join(" ");
  // A rounded ID may be another lease's. A random one is that of no lease.
  const randomId = () => String((crypto.getRandomValues(new BigUint64Array(1))[0] >> 1n) | 1n);
  const unused = new Map(reader.rounding.rounded.map((id) => [id, randomId()]));
  const [{ records, prefixes }, seen] = [reader, new Set()];
  for (const record of records) {
    const { key, place, lease } = record;
    if (!key) throw new Error(`${place}: the key is empty.`);
    if (seen.has(key)) throw new Error(`${place}: the key ${brief(key)} is in the file twice.`);
    seen.add(key);
    record.lease = unused.get(lease) ?? lease;
  }
  return { records, remark, prefix: new Set(prefixes).size === 1 ? prefixes[0] : "" };
}
