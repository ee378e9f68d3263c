// SHA-256 of a stream (FIPS 180-4). Web Crypto needs all data at once, and is absent from pages without TLS.

const PRIMES = Array.from({ length: 310 }, (_, at) => at + 2).filter((n, _, all) =>
  all.every((factor) => factor >= n || n % factor),
);
/** The first 32 bits of the fractional part. @param {number} root */
const fraction = (root) => ((root % 1) * 2 ** 32) | 0;
const ROUND_CONSTANTS = Int32Array.from(PRIMES, (prime) => fraction(Math.cbrt(prime)));

/** @param {number} word @param {number} bits */
const rotate = (word, bits) => (word >>> bits) | (word << (32 - bits));

export class Sha256 {
  #state = Int32Array.from(PRIMES.slice(0, 8), (prime) => fraction(Math.sqrt(prime)));
  #words = new Int32Array(64);
  /** Less than a block. */
  #rest = "";
  #length = 0;

  /** @param {Bytes} bytes */
  update(bytes) {
    const all = this.#rest + bytes;
    let at = 0;
    for (; at + 64 <= all.length; at += 64) this.#compress(all, at);
    this.#rest = all.slice(at);
    this.#length += bytes.length;
  }

  /** Ends the stream. @returns {Bytes} */
  digest() {
    const bytesOf = (word = 0) =>
      String.fromCharCode(...[24, 16, 8, 0].map((shift) => (word >>> shift) & 255));
    const bits = this.#length * 8;
    this.update(
      `\x80${"\0".repeat((119 - this.#rest.length) % 64)}${bytesOf(bits / 2 ** 32)}${bytesOf(bits)}`,
    );
    return Array.from(this.#state, bytesOf).join("");
  }

  /** @param {Bytes} bytes @param {number} at */
  #compress(bytes, at) {
    const [w, state] = [this.#words, this.#state];
    for (let i = 0; i < 64; i++) w[i >> 2] = (w[i >> 2] << 8) | bytes.charCodeAt(at + i);
    for (let i = 16; i < 64; i++) {
      const x = w[i - 15];
      const y = w[i - 2];
      w[i] = w[i - 16] + (rotate(x, 7) ^ rotate(x, 18) ^ (x >>> 3)) + w[i - 7];
      w[i] += rotate(y, 17) ^ rotate(y, 19) ^ (y >>> 10);
    }
    let [a, b, c, d, e, f, g, h] = state;
    for (let i = 0; i < 64; i++) {
      const first =
        h + (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + ((e & f) ^ (~e & g)) + ROUND_CONSTANTS[i] + w[i];
      const second = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
      h = g;
      g = f;
      f = e;
      e = (d + first) | 0;
      d = c;
      c = b;
      b = a;
      a = (first + second) | 0;
    }
    [a, b, c, d, e, f, g, h].forEach((word, i) => (state[i] += word));
  }
}
