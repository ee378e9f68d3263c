// Export, import, copy, rename, delete and undelete of the keys with a prefix. Each shows a preview first.
import { call, hadNoEffect } from "../etcd/gateway.js";
import { bytesOf, count, reads, scan } from "../etcd/kv.js";
import { timesLeft } from "../etcd/leases.js";
import { mayReadAll, readableSpans } from "../etcd/rights.js";
import { prefixSpan, toWire } from "../etcd/spans.js";
import { nameField } from "../keys/editor.js";
import { summary } from "../keys/kubernetes.js";
import { brief, escaped, textOf } from "../text/bytes.js";
import { keys, number } from "../text/units.js";
import { ask, field, input } from "../ui/dialog.js";
import { code, div, download, facts, fill, messageOf, note, toast } from "../ui/dom.js";
import { firstLine, keyLine, lastLine } from "./file.js";
import { MAX_BYTES, MAX_KEYS, TOO_MUCH, differences } from "./plan.js";
import { SHOWN_KEYS, previewOfWrites, previewed, sample } from "./preview.js";
import { readFile } from "./reader.js";
import { LIMITS, divide } from "./reserved.js";

const READ_AS_TEXT =
  "The file lacks the first line of an export. Its keys and values are read as text; for base64, use etcdctl import.";

/** What happened, and the folder to show next. Nothing happened without a report. @typedef {{report: string, done?: boolean, prefix?: Bytes}} Result */

/** @param {Bytes} prefix */
export const nameOf = (prefix) => (prefix ? brief(prefix, 80) : "all keys");

/** @param {Span[]} spans @param {number} at 0 is now. @param {AbortSignal} signal */
async function readAll(spans, at, signal) {
  const { keys: total, revision } = await count(spans, at);
  if (total > MAX_KEYS) throw new Error(TOO_MUCH);
  const all = [];
  let bytes = 0;
  for await (const entries of scan(spans, revision)) {
    signal.throwIfAborted();
    bytes = entries.reduce((sum, entry) => sum + bytesOf(entry), bytes);
    if (bytes > MAX_BYTES) throw new Error(TOO_MUCH);
    all.push(...entries);
  }
  return all;
}

/** The number and the first of the keys in `spans`. @param {Span[]} spans @param {number} at 0 is now. */
async function overview(spans, at) {
  const { keys: total, revision } = await count(spans, at);
  /** @type {Entry[]} */
  const first = [];
  for await (const entries of scan(spans, revision)) if (first.push(...entries) >= SHOWN_KEYS) break;
  const rows = first
    .slice(0, SHOWN_KEYS)
    .map(({ key, value }) => [code(brief(key)), code(summary(value, 60))]);
  const content = [
    facts({ Keys: number(total), Revision: number(revision) }),
    sample(["Key", "Value"], rows, total),
  ];
  return { total, revision, content };
}

/** A remark if the folder has limits of the cluster. @param {Span[]} reserved @param {number} at 0 is now. */
async function limitsRemark(reserved, at) {
  if ((await count(reserved, at)).keys === 0) return "";
  return `The cluster's limits are left out. Open the folder ${LIMITS} for them.`;
}

/** @param {Bytes} prefix */
function fileNameOf(prefix) {
  const words = (textOf(prefix) ?? escaped(prefix)).match(/[\p{L}\p{M}\p{N}_]+/gu);
  // File systems allow 255 bytes.
  return words ? [...words.join("-")].slice(0, 50).join("") : prefix ? "folder" : "all";
}

/** @param {Bytes} prefix @param {number} at 0 is now. */
export function exportFolder(prefix, at) {
  return previewed({ title: `Export ${nameOf(prefix)}`, verb: "Export" }, async () => {
    const { own: spans, reserved } = divide(prefix);
    const { total, revision, content } = await overview(spans, at);
    const limits = await limitsRemark(reserved, revision);
    const remarks = [
      limits && div("banner", limits),
      !mayReadAll(prefix) && div("banner", "The file gets only the keys that you may read."),
      reads.local && div("banner", "This is the member's own data, which may be stale. Leases get no TTL."),
      note("The file holds the values unencrypted, Secrets included. etcdctl import reads it too."),
    ];
    /** @type {import("./preview.js").Preview["run"]} */
    const run = async (progress, signal) => {
      const parts = [new Blob([firstLine(prefix, revision)])];
      let done = 0;
      for await (const entries of scan(spans, revision)) {
        signal.throwIfAborted();
        const times = reads.local ? undefined : await timesLeft(entries, signal);
        parts.push(new Blob([entries.map((entry) => keyLine(entry, times?.get(entry.lease))).join("")]));
        progress(`${number((done += entries.length))} of ${keys(total)} read…`);
      }
      download(`${fileNameOf(prefix)}-${revision}.jsonl`, [...parts, lastLine(done)]);
      toast(`Exported ${keys(done)} as of revision ${number(revision)}.`);
      return "";
    };
    return { content: [content, remarks], run };
  });
}

/** A new name for a folder, with the separator that the old one ends in. @param {Bytes} name @param {Bytes} old */
function asFolder(name, old) {
  const endsInWord = /[\da-z\x80-\xff]$/i;
  return endsInWord.test(name) && !endsInWord.test(old) ? name + old.slice(-1) : name;
}

/** @param {Incoming[]} records @param {Bytes} from @param {Bytes} to */
function withPrefix(records, from, to) {
  return records.map((record) => {
    const [place, key] = [record.place ? `${record.place}: the` : "The", to + record.key.slice(from.length)];
    if (!record.key.startsWith(from))
      throw new Error(`${place} key ${brief(record.key)} does not start with ${brief(from)}.`);
    if (!key) throw new Error(`${place} key ${brief(record.key)} would have an empty name.`);
    return { ...record, key };
  });
}

/**
 * The prefix that `folder` can replace in a file's keys, or "" if the user has to name it. The prefix `/app` will
 * not do for the folder `/copy/`, because `/app/a` would become `/copy//a`.
 * @param {Bytes[]} prefixes Those in the file's first lines. @param {Bytes} folder
 */
function replaceable(prefixes, folder) {
  const [first = ""] = prefixes;
  return new Set(prefixes).size === 1 && first.at(-1) === folder.at(-1) ? first : "";
}

/** @param {Bytes} prefix @returns {Promise<Result>} */
export async function importFolder(prefix) {
  const file = input("File", { type: "file", required: true });
  const [from, to] = [nameField("Replace the prefix", ""), nameField("With", "")];
  const state = div("stack");
  const read = async () => {
    const chosen = file.files?.[0] ?? new Blob();
    if (chosen.size > MAX_BYTES) throw new Error(TOO_MUCH);
    const contents = readFile(new Uint8Array(await chosen.arrayBuffer()), MAX_KEYS);
    // Keys that are not in this folder are moved into it.
    const inside = contents.records.every(({ key }) => key.startsWith(prefix));
    // A default shows only in a field that the user has not edited.
    from.control.defaultValue = escaped(inside ? "" : replaceable(contents.prefixes, prefix));
    to.control.defaultValue = escaped(inside ? "" : prefix);
    fill(
      state,
      note(`The file has ${keys(contents.records.length)}.`),
      contents.prefixes.length === 0 && div("banner", READ_AS_TEXT),
      contents.remark && div("banner", contents.remark),
    );
    return contents;
  };
  /** @type {ReturnType<typeof read> | undefined} */
  let reading;
  file.onchange = () => {
    fill(state);
    // The error is shown when the form is submitted.
    (reading = read()).catch(() => {});
  };
  /** @type {Incoming[]} */
  let records = [];
  const words = { past: "Imported", moved: false, remark: "" };
  const hint = "An export of the console or etcdctl. For other files, use etcdctl import.";
  const body = [field(file, hint), state, from.element, to.element];
  const chosen = await ask({ title: "Import keys", verb: "Preview" }, body, async () => {
    const contents = await (reading ?? read());
    if (to.read() && !from.read())
      throw new Error("Enter the prefix to replace, or empty “With” to keep the names of the keys.");
    records = withPrefix(contents.records, from.read(), asFolder(to.read(), from.read()));
    Object.assign(words, { moved: from.read() !== to.read(), remark: contents.remark });
  });
  if (!chosen) return { report: "" };
  return previewed({ title: `Import ${keys(records.length)}`, verb: "Import" }, (signal) =>
    previewOfWrites(records, signal, words),
  );
}

/** @param {Bytes} prefix @param {number} at 0 is now. @param {"Copy" | "Rename"} verb @returns {Promise<Result>} */
export async function copyFolder(prefix, at, verb) {
  const name = nameField("New prefix", prefix, { required: true });
  const rename = verb === "Rename";
  const chosen = await ask(
    { title: `${verb} ${nameOf(prefix)}`, verb: "Preview" },
    name.element,
    async () => {
      if (asFolder(name.read(), prefix) === prefix)
        throw new Error("The new prefix is the same as the old one.");
    },
  );
  if (!chosen) return { report: "" };
  const target = asFolder(name.read(), prefix);
  const { own: spans, reserved } = divide(prefix);
  const title = `${verb} ${nameOf(prefix)} to ${nameOf(target)}`;
  const { done, report } = await previewed({ title, verb }, async (signal) => {
    const entries = await readAll(spans, at, signal);
    const records = withPrefix(
      entries.map((entry) => ({ ...entry, source: rename ? entry : undefined })),
      prefix,
      target,
    );
    if (rename && records.some(({ key }) => key.startsWith(prefix)))
      throw new Error(
        "Keys would be renamed into the folder that they leave. Use another prefix in between.",
      );
    const unread = mayReadAll(prefix) ? "" : "Only the keys that you may read are copied.";
    const remark = `${unread} ${await limitsRemark(reserved, at)}`.trim();
    return previewOfWrites(records, signal, { past: rename ? "Renamed" : "Copied", moved: true, remark });
  });
  const left = done && rename ? (await count(readableSpans(prefix), 0).catch(() => undefined))?.keys : 0;
  return {
    done,
    report: report + (left ? ` ${nameOf(prefix)} still has ${keys(left)}.` : ""),
    prefix: done ? target : prefix,
  };
}

/** Writes back the keys that one revision has deleted, and leaves all others alone. @param {Span[]} spans @param {number} revision */
export function undelete(spans, revision) {
  const title = `Restore the keys that revision ${number(revision)} deleted`;
  return previewed({ title, verb: "Restore" }, async (signal) => {
    const changes = await differences(spans, revision - 1, revision, signal);
    const records = changes.flatMap(({ before, after }) => (before && !after ? [before] : []));
    return previewOfWrites(records, signal, { past: "Restored" });
  });
}

/** One transaction, which fails if any key was added or changed after the preview. @param {Bytes} prefix */
export function deleteFolder(prefix) {
  const span = prefixSpan(prefix);
  return previewed({ title: `Delete ${nameOf(prefix)}?`, verb: "Delete", danger: true }, async () => {
    const { total, revision, content } = await overview([span], 0);
    if (total === 0) throw new Error("The folder has no keys to delete.");
    const run = async () => {
      const compare = [{ ...toWire(span), target: "MOD", result: "LESS", mod_revision: revision + 1 }];
      const response = await call("kv/txn", {
        compare,
        success: [{ request_delete_range: toWire(span) }],
      }).catch((cause) => {
        const outcome = hadNoEffect(cause)
          ? "Nothing was deleted."
          : "Either all keys were deleted, or none.";
        throw new Error(`${messageOf(cause)} ${outcome}`, { cause });
      });
      if (!response.succeeded)
        throw new Error("Another client has added or changed a key since the preview. Nothing was deleted.");
      const deleted = Number(response.responses?.[0].response_delete_range?.deleted ?? 0);
      if (deleted === 0) throw new Error("Another client has deleted the keys since the preview.");
      return `Deleted ${keys(deleted)} at revision ${number(response.header.revision)}.`;
    };
    return {
      content: [
        content,
        note("They can be restored from “Recently deleted” until the history is compacted."),
      ],
      run,
    };
  });
}
