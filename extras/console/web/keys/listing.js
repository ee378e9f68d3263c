// Pages of the tree, made from etcd's flat key space.
//
// A listing reads a few keys, and when the last one is inside a folder it jumps behind that folder. So a page costs
// at most one request per row, however many keys the folders hold. The member counts the whole range of each
// request anyway; the difference of two counts is the size of the folder in between.
import { range } from "../etcd/kv.js";
import { after, clip, keySpan, prefixSpan } from "../etcd/spans.js";
import { brief } from "../text/bytes.js";
import { number } from "../text/units.js";

const PAGE_ROWS = 100;
const PAGE_REQUESTS = 25;
/** The limit among large folders, where most of a full page would be thrown away. */
const PROBE_KEYS = 8;
const SEARCH_REQUESTS = 100;
const SEARCH_KEYS = 1000;
const SEARCH_VALUES = 100;
const SEARCH_RESPONSE_BYTES = 1 << 20;

/** @typedef {{spans: Span[], separator: Bytes, revision: number}} Scope */

/** The folder directly below `prefix` that holds `key`, if any. @param {Bytes} key @param {Bytes} prefix @param {Bytes} separator */
export function folderOf(key, prefix, separator) {
  // A leading separator makes no folder of its own.
  const at = separator ? key.indexOf(separator, prefix.length || 1) : -1;
  return at < 0 ? undefined : key.slice(0, at + separator.length);
}

/**
 * @param {Scope} scope @param {Bytes} prefix
 * @param {number} hidden The bytes of each key that a parent row already shows.
 * @returns {Lister}
 */
export function children(scope, prefix, hidden, from = clip(scope.spans, prefixSpan(prefix))) {
  return async () => {
    /** @type {Item[]} */
    const items = [];
    let [spans, revision, limit] = [from, scope.revision, PAGE_ROWS];
    /** The folder that was jumped over. Its count includes all later keys until the next response. @type {Item | undefined} */
    let skipped;
    for (let requests = 0; spans.length > 0; requests++) {
      const full = items.length >= PAGE_ROWS || requests >= PAGE_REQUESTS;
      if (full && !skipped) break;
      const page = await range(spans[0], { keys_only: true, count_only: full, limit, revision });
      revision ||= page.revision;
      if (skipped?.count) skipped.count -= page.count;
      if (full && page.count > 0) break;
      const rows = rowsOf(page.entries, scope, prefix, hidden);
      const last = rows.at(-1);
      items.push(...rows);
      skipped = page.more && last?.list ? last : undefined;
      if (skipped?.count) skipped.count += page.count - page.entries.length;
      if (!page.more) spans = spans.slice(1);
      if (last) spans = after(spans, (last.list ? prefixSpan : keySpan)(last.key).end);
      limit = rows.length === 1 ? PROBE_KEYS : PAGE_ROWS;
    }
    // Counts of different spans cannot be subtracted.
    if (from.length > 1) items.forEach((item) => delete item.count);
    if (spans.length === 0) return { items };
    /** @param {Bytes} key */
    const later = async (key) => {
      const folder = folderOf(key, prefix, scope.separator);
      const row = clip(spans, folder ? prefixSpan(folder) : keySpan(key));
      return (await children(scope, prefix, hidden, row)()).items.at(0);
    };
    return { items, next: children(scope, prefix, hidden, spans), later };
  };
}

/** @param {Entry[]} entries @param {Scope} scope @param {Bytes} prefix @param {number} hidden */
function rowsOf(entries, scope, prefix, hidden) {
  /** @type {Item[]} */
  const rows = [];
  for (const { key } of entries) {
    const folder = folderOf(key, prefix, scope.separator);
    const label = brief((folder ?? key).slice(hidden) || key);
    const last = rows.at(-1);
    if (!folder) rows.push({ key, label });
    else if (last?.count && last.key === folder) last.count++;
    else rows.push({ key: folder, label, count: 1, list: children(scope, folder, folder.length) });
  }
  return rows;
}

/**
 * Keys whose name or value contains `text`. etcd has no such query, so each page scans a bounded part.
 * @param {Scope} scope @param {{text: Bytes, values: boolean, signal: AbortSignal}} query
 * @returns {Lister}
 */
export function search(scope, query, scannedBefore = 0) {
  const { text, values, signal } = query;
  return async () => {
    /** @type {Item[]} */
    const items = [];
    let [spans, scanned, limit] = [scope.spans, scannedBefore, PROBE_KEYS];
    for (let left = SEARCH_REQUESTS; left > 0 && spans.length > 0 && items.length < PAGE_ROWS; left--) {
      signal.throwIfAborted();
      const { entries, more } = await range(spans[0], {
        keys_only: !values,
        limit,
        revision: scope.revision,
      });
      const found = entries.filter((entry) => (values ? entry.value : entry.key).includes(text));
      items.push(...found.map(({ key }) => ({ key, label: brief(key) })));
      scanned += entries.length;
      spans = more ? after(spans, keySpan(entries[entries.length - 1].key).end) : spans.slice(1);
      const largest = Math.max(1, ...entries.map(({ key, value }) => key.length + value.length));
      limit = Math.min(values ? SEARCH_VALUES : SEARCH_KEYS, Math.ceil(SEARCH_RESPONSE_BYTES / largest));
    }
    const next = spans.length > 0 ? search({ ...scope, spans }, query, scanned) : undefined;
    return { items, next, note: `Searched ${number(scanned)} keys. Search on…` };
  };
}
