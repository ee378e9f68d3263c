// Reads a sequence of JSON values piece by piece. JSON.parse takes only one, rounds IDs, and hides repeated fields.

/** Concatenated files have a byte-order mark each, and `copy` on Windows appends Ctrl+Z. */
const SPACE = " \t\r\n\ufeff\x1a";
const LITERAL = /-?(?:0|[1-9]\d{0,99})(\.\d+)?([eE][+-]?\d+)?|true|false|null/y;

export class Scanner {
  at = 0;
  line = 1;

  /** @param {string} text */
  constructor(text) {
    this.text = text;
  }

  /** The next character that is no space; empty at the end. */
  peek() {
    const { text } = this;
    while (this.at < text.length && SPACE.includes(text[this.at])) if (text[this.at++] === "\n") this.line++;
    return text.charAt(this.at);
  }

  /** @param {string} character */
  take(character) {
    return this.peek() === character && ++this.at > 0;
  }

  /** @param {string} wanted @returns {never} */
  fail(wanted) {
    throw new Error(this.peek() ? `invalid JSON: expected ${wanted}.` : "the file is cut off here.");
  }

  /** After the opening bracket. @param {string} close @param {() => void} read */
  items(close, read) {
    if (this.take(close)) return;
    do read();
    while (this.take(","));
    if (!this.take(close)) this.fail(`"," or "${close}"`);
  }

  /** After the opening brace. @param {(name: string) => void} read */
  fields(read) {
    this.items("}", () => {
      const name = this.string();
      if (!this.take(":")) this.fail('":"');
      read(name);
    });
  }

  /** @returns {string} */
  string() {
    if (this.peek() !== '"') this.fail("a name in quotes");
    const { text, at: start } = this;
    do this.at += text[this.at] === "\\" ? 2 : 1;
    while (this.at < text.length && text[this.at] !== '"');
    if (this.at >= text.length) this.fail("a quote");
    return JSON.parse(text.slice(start, ++this.at));
  }

  /** Integers become BigInts. @param {() => void} check Called before each element. @returns {unknown} */
  value(check) {
    check();
    if (this.peek() === '"') return this.string();
    /** @type {[string, unknown][]} */
    const entries = [];
    if (this.take("{")) this.fields((name) => entries.push([name, this.value(check)]));
    else if (this.take("[")) this.items("]", () => entries.push([`${entries.length}`, this.value(check)]));
    else {
      LITERAL.lastIndex = this.at;
      const [literal] = LITERAL.exec(this.text) ?? this.fail("a value");
      this.at += literal.length;
      return /^-?\d+$/.test(literal) ? BigInt(literal) : JSON.parse(literal);
    }
    return Object.fromEntries(entries);
  }
}
