// The page of leases: finding, granting, renewing and revoking them.
import { call } from "../etcd/gateway.js";
import { bytesOf, reads, scan } from "../etcd/kv.js";
import { NO_LEASE, describeLease, grant, idsIn, renew } from "../etcd/leases.js";
import { mayWrite, mayWriteSome, readableSpans, unlessDenied } from "../etcd/rights.js";
import { keySpan } from "../etcd/spans.js";
import { unescaped } from "../text/bytes.js";
import { duration, hexId, number } from "../text/units.js";
import { ask, field, input, searchForm } from "../ui/dialog.js";
import {
  andMore,
  button,
  code,
  div,
  h,
  heading,
  keyLink,
  note,
  polled,
  table,
  titled,
  toast,
} from "../ui/dom.js";
import { Locks } from "./locks.js";

const PAGE_LEASES = 25;
const SHOWN_KEYS = 10;
const REFRESH_MS = 5000;
/** Each refresh reads about this much for a user who may not list the leases. */
const SEARCHED_KEYS = 1000;
const SEARCHED_BYTES = 1 << 20;

/** @type {View} */
export function leasesView(params, signal) {
  const query = params.get("find") ?? "";
  const locks = new Locks();
  /** @param {() => Promise<void>} reload */
  const load = async (reload) => {
    if (reads.local)
      throw new Error("Only the leader knows the time left of leases, and this member cannot ask it.");
    const { ids: known, keys, caveat } = await findLeases();
    const ids = await matching(known, query);
    const whenEmpty = query ? "No lease has this ID." : caveat ? "None among those keys." : "No leases.";
    const sections = await Promise.all([
      locks.section(ids, keys, unescaped(query), signal),
      leaseSection(ids, params, whenEmpty, reload),
    ]);
    return [caveat && div("banner", caveat), sections];
  };
  return div(
    "page stack",
    searchForm("leases", "Find", "Find", "Lease ID, or name of a lock or election", query),
    polled(load, signal, REFRESH_MS),
  );
}

/**
 * Lists the leases. If the user may not, it finds them on the readable keys instead, and says so in `caveat`.
 * @returns {Promise<{ids: string[], keys?: Entry[], caveat?: string}>}
 */
async function findLeases() {
  const listed = await call("lease/leases").catch(unlessDenied);
  if (listed) return { ids: listed.leases?.map(({ ID }) => ID) ?? [] };
  /** @type {Entry[]} */
  const read = [];
  let [bytes, scope] = [0, "the keys"];
  for await (const entries of scan(readableSpans(), 0)) {
    read.push(...entries);
    bytes = entries.reduce((sum, entry) => sum + bytesOf(entry), bytes);
    if (read.length < SEARCHED_KEYS && bytes < SEARCHED_BYTES) continue;
    scope = `the first ${number(read.length)} keys`;
    break;
  }
  const keys = read.filter(({ lease }) => lease !== NO_LEASE);
  const caveat =
    `You may not list the leases. This page shows those of ${scope} that you may read. ` +
    "Find any other lease by its ID, and a lock by its name.";
  return { ids: keys.map(({ lease }) => lease), keys, caveat };
}

/**
 * The listed leases whose ID contains `query`, and the one that it names. A user may look up a lease without the
 * right to list them.
 * @param {string[]} listed @param {string} query
 */
async function matching(listed, query) {
  const part = query.trim().toLowerCase().replace(/^0x/, "");
  const named = await Promise.all(idsIn(query).map(describeLease));
  const partial = listed.filter((id) => hexId(id).padStart(16, "0").includes(part)).sort();
  return [...new Set([...named.flatMap((lease) => lease?.id ?? []), ...partial])];
}

/** @param {string[]} ids @param {URLSearchParams} params @param {string} whenEmpty @param {() => Promise<void>} reload */
async function leaseSection(ids, params, whenEmpty, reload) {
  // The page in the address may be gone, because leases have ended.
  const lastPage = Math.floor((ids.length - 1) / PAGE_LEASES) * PAGE_LEASES;
  const from = Math.max(0, Math.min(Number(params.get("from")) || 0, lastPage));
  const leases = await Promise.all(ids.slice(from, from + PAGE_LEASES).map(describeLease));
  const rows = leases.flatMap((lease) => (lease ? [leaseRow(lease, reload)] : []));
  const link = (label = "", to = 0) =>
    h(
      "a",
      { href: `#leases?${new URLSearchParams({ find: params.get("find") ?? "", from: String(to) })}` },
      label,
    );
  return [
    heading(
      "Leases",
      from > 0 && link("Previous", from - PAGE_LEASES),
      note(`${rows.length} of ${number(ids.length)}`),
      from + PAGE_LEASES < ids.length && link("Next", from + PAGE_LEASES),
      mayWriteSome() && button("New lease", newLease),
    ),
    table(["ID", "Time left", "Granted", "Keys", ""], rows, whenEmpty),
  ];
}

function newLease() {
  const lifetime = input("Lifetime in seconds", { type: "number", min: 1, required: true });
  const hint = "To attach a key, edit the key and enter the lease's ID.";
  return ask({ title: "New lease", verb: "Grant" }, field(lifetime, hint), async () => {
    location.hash = `leases?find=${hexId(await grant(Number(lifetime.value)))}`;
  });
}

/** @param {import("../etcd/leases.js").Lease} lease @param {() => Promise<void>} reload */
function leaseRow({ id, left, granted, keys }, reload) {
  const revoke = () =>
    ask(
      { title: `Revoke lease ${hexId(id)}?`, verb: "Revoke", danger: true },
      note("All its keys are deleted."),
      async () => {
        await call("lease/revoke", { ID: id });
        await reload();
      },
    );
  const restart = async () => {
    toast(`Lease ${hexId(id)} has ${duration(await renew(id))} left.`);
    await reload();
  };
  const allowed = mayWriteSome() && keys?.every((key) => mayWrite(keySpan(key)));
  return [
    code(hexId(id)),
    div("row", h("progress", { value: left, max: granted }), duration(left)),
    duration(granted),
    keys
      ? [keys.slice(0, SHOWN_KEYS).map((key) => div("", keyLink(key))), andMore(keys.length - SHOWN_KEYS)]
      : note("You may not read them all."),
    allowed &&
      [button("Renew", restart), button("Revoke", revoke, "danger")].map((each) => titled(each, hexId(id))),
  ];
}
