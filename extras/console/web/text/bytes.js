// Bytes as text and back, without loss. What is invisible, like outer spaces, or not UTF-8 is written as \xNN.

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** @param {Bytes} bytes */
export function toArray(bytes) {
  const array = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at++) array[at] = bytes.charCodeAt(at);
  return array;
}

/** @param {Uint8Array} array @returns {Bytes} */
export const fromArray = (array) => Array.from(array, (byte) => String.fromCharCode(byte)).join("");

/** @param {string} text */
export const encode = (text) => fromArray(new TextEncoder().encode(text));

/** @param {Bytes} bytes */
function decode(bytes) {
  try {
    return decoder.decode(toArray(bytes));
  } catch {
    return undefined;
  }
}

/** The text of a value, or `undefined` if it is binary. @param {Bytes} bytes */
export function textOf(bytes) {
  const text = decode(bytes);
  return text === undefined || /[^\P{Cc}\t\r\n]/u.test(text) ? undefined : text;
}

/** @param {Bytes} byte */
export const hexByte = (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0");

/** @param {Bytes} bytes */
const escapeAll = (bytes) => bytes.replace(/./gs, (byte) => `\\x${hexByte(byte)}`);

/** One line that `unescaped` turns back into the same bytes. @param {Bytes} bytes */
export function escaped(bytes) {
  return bytes
    .replace(/\\(?=x[\da-fA-F]{2})|^ +|(?<! ) +$/g, escapeAll)
    .replace(/[\xc2-\xf4][\x80-\xbf]{1,3}|[^ -~]/g, (part) => {
      const text = part.length > 1 && decode(part);
      return text && !/[\p{C}\p{Z}]/u.test(text) ? text : escapeAll(part);
    });
}

/** @param {string} text @returns {Bytes} */
export const unescaped = (text) =>
  encode(text).replace(/\\x([\da-fA-F]{2})/g, (_, hex) => String.fromCharCode(parseInt(hex, 16)));

/** The offset at or just before `at` where `bytes` can be cut without splitting UTF-8. @param {Bytes} bytes @param {number} at */
export function characterStart(bytes, at) {
  const from = Math.max(0, at - 3);
  const split = /[\xc2-\xf4][\x80-\xbf]+$/.exec(bytes.slice(from, at + 1));
  return split && at < bytes.length ? from + split.index : at;
}

/** `escaped`, cut to a length that is cheap to lay out. @param {Bytes} bytes */
export const brief = (bytes, limit = 300) =>
  escaped(bytes.slice(0, characterStart(bytes, limit))) + (bytes.length > limit ? "…" : "");

/** The name of a user or a role, in which outer spaces are visible. @param {string} name */
export const visibleName = (name) => escaped(encode(name));
