// Dialogs that write keys. Each resolves to the key to show next, or to `undefined` if it was cancelled.
import { hadNoEffect, isRefusal } from "../etcd/gateway.js";
import { commit, get, put, remove } from "../etcd/kv.js";
import { NO_LEASE, timeLeft } from "../etcd/leases.js";
import { brief } from "../text/bytes.js";
import { number, size } from "../text/units.js";
import { Question, ask, field } from "../ui/dialog.js";
import { code, div, fill, note } from "../ui/dom.js";
import { compare } from "./compare.js";
import { jsonError, nameField, valueEditor } from "./editor.js";
import { isKubernetes } from "./kubernetes.js";
import { LeaseFields } from "./lease.js";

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
  lease = new LeaseFields();
  /** The value of an attempt whose response was lost. @type {Bytes | undefined} */
  #unconfirmed;

  /** @param {Entry} [seen] @param {string} [lease] That of a deleted key. */
  constructor(seen, lease) {
    this.see(seen, lease);
  }

  /** @param {Entry | undefined} seen */
  see(seen, lease = this.lease.current) {
    this.seen = seen;
    this.lease.keep(seen?.lease ?? lease);
  }

  /** Begins again with a key that is expected to be new. */
  forget() {
    this.#unconfirmed = undefined;
    this.see(undefined, NO_LEASE);
    fill(this.element);
  }

  /** @param {Bytes} value */
  show(value) {
    const title = this.seen ? `Stored, revision ${number(this.seen.modified)}` : "Deleted";
    fill(this.element, compare([title, this.seen?.value ?? ""], ["Yours", value]));
  }

  /** @param {Bytes} key @param {Bytes} value @param {Element} [name] The field of the key's name. @returns {Promise<void>} */
  async save(key, value, name) {
    if (await this.#commit(key, value)) return;
    const [before, unconfirmed] = [this.seen, this.#unconfirmed];
    this.#unconfirmed = undefined;
    this.see(await get(key));
    // The only change is the user's own earlier attempt.
    if (this.seen?.version === (before?.version ?? 0) + 1 && this.seen.value === unconfirmed)
      return this.save(key, value, name);
    this.show(value);
    throw new Question(
      before ? CHANGED : "The key already exists.",
      this.seen ? "Replace it" : "Create it again",
      name,
    );
  }

  /** @param {Bytes} key @param {Bytes} value */
  async #commit(key, value) {
    const { id, written, failed } = await this.lease.choose(key);
    const expected = { key, modified: this.seen?.modified ?? 0 };
    const done = await commit([expected], [put(key, value, id)]).catch(async (error) => {
      // If the put may have applied, revoking its new lease would delete the key.
      if (hadNoEffect(error)) await failed?.();
      else this.#unconfirmed = value;
      throw isRefusal(error, /lease not found/) ? new Error(LEASE_ENDED) : error;
    });
    await (done ? written : failed)?.();
    return done;
  }
}

/** @param {Entry} [entry] None creates a key, whose name starts as `prefix`. */
export async function edit(entry, prefix = "") {
  const name = nameField("Key", entry?.key ?? prefix, { required: true, readonly: Boolean(entry) });
  const editor = valueEditor(entry?.value ?? "");
  const write = new GuardedWrite(entry);
  const body = [name.element, editor.element, write.lease.element, field(editor.file), write.element];
  // A conflict was about the old name.
  name.element.addEventListener("input", () => write.forget());
  /** The invalid JSON that the user was warned of. @type {Bytes | undefined} */
  let warned;
  const save = async () => {
    const value = await editor.read();
    const error = value !== warned && jsonError(value, name.read(), entry?.value ?? "");
    warned = value;
    if (error) throw new Question(`The value is not valid JSON: ${error}.`, "Save anyway", editor.element);
    await write.save(name.read(), value, name.element);
  };
  if (
    await ask({ title: entry ? "Edit key" : "New key", verb: "Save", wide: true, editor: true }, body, save)
  )
    return name.read();
}

/** @param {Entry} old @param {{lease: string}} latest The key's last known version, whose lease a deleted key gets back. */
export async function restore({ key, value, modified, lease }, latest = { lease }) {
  const write = new GuardedWrite(await get(key), latest.lease === NO_LEASE ? lease : latest.lease);
  write.show(value);
  const { current } = write.lease;
  const hint =
    current !== NO_LEASE && note((await timeLeft(current)) < 0 ? LEASE_ENDED : "The key keeps its lease.");
  const title = `Restore the value of revision ${number(modified)}?`;
  const body = [code(brief(key)), write.element, write.lease.element, hint];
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
