// Signs that a file is wrongly encoded or rounded. `cli/src/transfer` explains the rules.
import { encode, textOf } from "../text/bytes.js";

export const SETTLE = "Say which are base64 under “Base64”.";
export const UNSETTLED = `If jq or the like has changed the keys and values of etcd or Consul, s${SETTLE.slice(1)}`;
const INEXACT = 2 ** 53;

/** `undefined` unless `text` is base64. @param {string} text @param {boolean} padded */
export function fromBase64(text, padded) {
  try {
    const bytes = atob(text);
    const canonical = btoa(bytes);
    return text === canonical || (!padded && text === canonical.replace(/=+$/, "")) ? bytes : undefined;
  } catch {
    return undefined;
  }
}

/** Decodes and tallies one field of a file. */
export class Decoder {
  text = { invalid: 0, total: 0, encoded: 0, words: 0, binary: 0, plain: 0, first: "" };
  base64 = { ...this.text };

  /** @param {string} name @param {boolean} [stated] Whether it is base64, if the user has said so. */
  constructor(name, stated) {
    this.name = name;
    this.stated = stated;
  }

  /** @param {string} text @param {boolean} inFormat Whether the file's format has it in base64. @returns {Bytes} */
  decode(text, inFormat) {
    const isBase64 = this.stated ?? inFormat;
    const tally = isBase64 ? this.base64 : this.text;
    const bytes = tally.invalid ? undefined : fromBase64(text, !this.stated);
    if (bytes === undefined) {
      if (isBase64) throw new Error(`"${this.name}" is not base64. ${UNSETTLED}`);
      tally.invalid++;
    } else if (text && this.stated === undefined) {
      const isText = textOf(bytes) !== undefined;
      const capitals = text.replace(/[^A-Z]/g, "").length;
      tally.total++;
      if (!isText || /^\d+$/.test(text)) {
        tally.binary++;
        if (/^(?!.*\/\/).[a-z\d/]+$/.test(text) && !tally.plain++) tally.first = text.slice(0, 50);
      }
      if (/=$/.test(text) || bytes.includes("\0")) tally.encoded++;
      else if (isText) tally.encoded += Number(bytes.length > 3 || !/[\x80-\xff]/.test(bytes));
      else if (!/[a-z]/.test(text) || 4 * capitals <= text.length) tally.words++;
    }
    return isBase64 ? (bytes ?? "") : encode(text);
  }

  get leftEncoded() {
    const { invalid, encoded, words } = this.text;
    return !invalid && encoded > 0 && encoded >= words;
  }

  get typedIn() {
    const { binary, plain, first } = this.base64;
    return 2 * plain >= binary && first;
  }

  get decodedTwice() {
    const { total, encoded, words } = this.base64;
    return words > encoded && 2 * words >= total;
  }
}

/** @param {unknown} value */
export function integerOf(value) {
  if (typeof value === "bigint") return value;
  if (typeof value === "string") return /^-?\d{1,20}$/.test(value) ? BigInt(value) : undefined;
  return typeof value === "number" && Number.isInteger(value) ? BigInt(value) : undefined;
}

/** `undefined` if it is too small to tell. @param {bigint} [id] */
function looksRounded(id = 0n) {
  const float = Number(id);
  return Math.abs(float) < INEXACT ? undefined : BigInt(float) === id || String(float) === String(id);
}

export class Rounding {
  /** @type {Set<string>} */
  #round = new Set();
  #exact = false;
  #certain = false;

  get rounded() {
    return this.#certain || !this.#exact ? [...this.#round] : [];
  }

  /** @param {Record<string, unknown>} header */
  header(header) {
    const ids = [header.cluster_id, header.member_id].map((id) => looksRounded(integerOf(id)));
    this.#exact ||= ids.includes(false);
    this.#certain ||= ids.every(Boolean);
  }

  /** A lease ID in decimal. @param {unknown} value */
  lease(value) {
    const id = integerOf(value);
    if (id === undefined || Math.abs(Number(id)) > 2 ** 63) throw new Error('"lease" is not an ID.');
    const round = looksRounded(id);
    if (round) this.#round.add(String(id));
    this.#exact ||= round === false;
    this.#certain ||= Boolean(round) && (typeof value === "number" || id !== BigInt.asIntN(64, id));
    return String(id);
  }
}
