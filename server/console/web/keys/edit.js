// Dialogs that write keys. Each resolves to the key to show next, or to `undefined` if it was cancelled.
import { hadNoEffect, isRefusal } from "../etcd/gateway.js";
import { commit, get, put, remove } from "../etcd/kv.js";
import { NO_LEASE, grant, release, timeLeft } from "../etcd/leases.js";
import { brief } from "../text/bytes.js";
import { number, size } from "../text/units.js";
import { Question, ask, field, input } from "../ui/dialog.js";
import { code, div, fill, note } from "../ui/dom.js";
import { compare } from "./compare.js";
import { jsonError, nameField, valueEditor } from "./editor.js";
import { isKubernetes } from "./kubernetes.js";

const CHANGED = "The key has changed since you read it. Nothing was written.";
const LEASE_ENDED = "The key's lease has ended. Enter a lifetime, or 0 to keep the key for ever.";
export const BOUND_TO_NAME =
  "Kubernetes objects hold their own name, and encrypted ones open only under their key.";

/**
 * Writes only over a version that the user has seen, and shows any other beside the user's value.
 * A key keeps its lease unless the user enters a lifetime, also if it was deleted in between.
 */
class GuardedWrite {
  element = div("");
  lifetime = input("Lifetime in seconds", { type: "number", min: 0 });
  lease = NO_LEASE;

  /** @param {Bytes} key @param {Entry} [seen] @param {string} [lease] That of a deleted key. */
  constructor(key, seen, lease) {
    this.key = key;
    this.see(seen, lease);
  }

  /** @param {Entry | undefined} seen */
  see(seen, lease = this.lease) {
    this.seen = seen;
    this.lease = seen?.lease ?? lease;
    this.lifetime.placeholder = this.lease === NO_LEASE ? "unlimited" : "keep the lease; 0 for unlimited";
  }

  /** @param {Bytes} value */
  show(value) {
    const title = this.seen ? `Stored, revision ${number(this.seen.modified)}` : "Deleted";
    fill(this.element, compare([title, this.seen?.value ?? ""], ["Yours", value]));
  }

  /** @param {Bytes} key @param {Bytes} value */
  async save(key, value) {
    if (key !== this.key) this.see(undefined, NO_LEASE);
    this.key = key;
    if (await this.#commit(value)) return;
    const reason = this.seen ? CHANGED : "The key already exists.";
    this.see(await get(key));
    this.show(value);
    throw new Question(reason, this.seen ? "Replace it" : "Create it again");
  }

  /** @param {Bytes} value */
  async #commit(value) {
    const { key, seen, lifetime } = this;
    const granted = Number(lifetime.value) > 0 && (await grant(Number(lifetime.value)));
    const lease = granted || (lifetime.value === "" ? this.lease : NO_LEASE);
    try {
      const done = await commit([{ key, modified: seen?.modified ?? 0 }], [put(key, value, lease)]);
      if (granted && !done) await release(granted);
      return done;
    } catch (error) {
      // If the put may have applied, revoking would delete the key.
      if (granted && hadNoEffect(error)) await release(granted);
      throw isRefusal(error, /lease not found/) ? new Error(LEASE_ENDED) : error;
    }
  }
}

/** @param {Entry} [entry] None creates a key, whose name starts as `prefix`. */
export async function edit(entry, prefix = "") {
  const name = nameField("Key", entry?.key ?? prefix, { required: true, readonly: Boolean(entry) });
  const editor = valueEditor(entry?.value ?? "");
  const write = new GuardedWrite(entry?.key ?? "", entry);
  const body = [
    name.element,
    editor.element,
    div("columns", field(write.lifetime), field(editor.file)),
    write.element,
  ];
  /** The invalid JSON that the user was warned of. @type {Bytes | undefined} */
  let warned;
  const save = async () => {
    const value = await editor.read();
    const error = value !== warned && jsonError(value, name.read(), entry?.value ?? "");
    warned = value;
    if (error) throw new Question(`The value is not valid JSON: ${error}.`, "Save anyway", true);
    await write.save(name.read(), value);
  };
  if (
    await ask({ title: entry ? "Edit key" : "New key", verb: "Save", wide: true, editor: true }, body, save)
  )
    return name.read();
}

/** @param {Entry} old @param {{lease: string}} latest The key's last known version, whose lease a deleted key gets back. */
export async function restore({ key, value, modified, lease }, latest = { lease }) {
  const write = new GuardedWrite(key, await get(key), latest.lease === NO_LEASE ? lease : latest.lease);
  write.show(value);
  const leased = write.lease !== NO_LEASE;
  const hint = leased ? ((await timeLeft(write.lease)) < 0 ? LEASE_ENDED : "The key keeps its lease.") : "";
  const title = `Restore the value of revision ${number(modified)}?`;
  const body = [write.element, div("columns", field(write.lifetime, hint))];
  if (await ask({ title, verb: "Restore", wide: true }, body, () => write.save(key, value))) return key;
}

/** @param {Entry} entry @param {"Copy" | "Rename"} verb */
export async function copy(entry, verb) {
  const name = nameField("New name", entry.key, { required: true });
  const body = [
    name.element,
    entry.lease !== NO_LEASE && note("The new key gets the same lease."),
    isKubernetes(entry.value) && div("banner", BOUND_TO_NAME),
  ];
  const done = await ask({ title: `${verb} key`, verb }, body, async () => {
    const key = name.read();
    const operations = [
      put(key, entry.value, entry.lease),
      ...(verb === "Rename" ? [remove(entry.key)] : []),
    ];
    if (key !== entry.key && (await commit([entry, { key, modified: 0 }], operations))) return;
    throw new Error((await get(key)) ? "A key of that name already exists." : CHANGED);
  });
  if (done) return name.read();
}

/** @param {Entry} entry */
export async function destroy(entry) {
  const { key, version, modified, value } = entry;
  const body = [
    code(brief(key)),
    note(`Version ${number(version)}, revision ${number(modified)}, ${size(value.length)}`),
  ];
  const done = await ask({ title: "Delete this key?", verb: "Delete", danger: true }, body, async () => {
    if (!(await commit([entry], [remove(key)]))) throw new Error(CHANGED);
  });
  if (done) return key;
}
