// The fields that choose a key's lease. A key keeps its lease unless the user asks for another.
import { NO_LEASE, describeLease, grant, idsIn, release, renew } from "../etcd/leases.js";
import { duration, hexId } from "../text/units.js";
import { Question, field, input } from "../ui/dialog.js";
import { div } from "../ui/dom.js";

export class LeaseFields {
  lifetime = input("Lifetime in seconds", { type: "number", min: 0 });
  existing = input("Or an existing lease", { class: "mono", placeholder: "its ID" });
  element = div("columns", field(this.lifetime), field(this.existing));
  /** The lease that the key has. */
  current = NO_LEASE;
  /** A lease that was granted for an earlier attempt, and that the key may have. @type {{id: string, ttl: number} | undefined} */
  #granted;
  /** Whether the user has been told that the key leaves a shared lease. */
  #warned = false;

  constructor() {
    this.element.oninput = () => (this.#warned = false);
  }

  /** @param {string} lease */
  keep(lease) {
    this.current = lease;
    this.lifetime.placeholder = lease === NO_LEASE ? "unlimited" : "keep the lease; 0 for unlimited";
  }

  /**
   * The lease to write, and what to do about it once the write has succeeded or surely failed.
   * @param {Bytes} key @returns {Promise<{id: string, written?: () => Promise<unknown>, failed?: () => Promise<unknown>}>}
   */
  async choose(key) {
    const [text, named] = [this.lifetime.value, this.existing.value.trim()];
    if (text && named) throw new Error("Enter either a lifetime or an existing lease.");
    if (named) return { id: await find(named) };
    if (!text) return { id: this.current };
    const ttl = Number(text);
    if (ttl === 0) return { id: NO_LEASE };
    if (this.#granted?.ttl === ttl && (await describeLease(this.#granted.id)))
      return { id: this.#granted.id };
    const held = this.current === NO_LEASE ? undefined : await describeLease(this.current);
    if (held?.granted === ttl) return { id: held.id, written: () => renew(held.id) };
    if (held && !held.keys?.every((each) => each === key) && !this.#warned) {
      this.#warned = true;
      throw new Question(
        `Other keys share the lease ${hexId(held.id)}, whose lifetime of ${duration(held.granted)} cannot change. ` +
          `Enter ${held.granted} to renew it, or move this key to a new lease.`,
        "Move it to a new lease",
        this.element,
      );
    }
    const id = await grant(ttl);
    this.#granted = { id, ttl };
    return { id, failed: () => release(id) };
  }
}

/** @param {string} text */
async function find(text) {
  for (const id of idsIn(text)) if (await describeLease(id)) return id;
  throw new Error(`No lease has the ID ${text.slice(0, 50)}.`);
}
