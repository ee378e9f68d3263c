// Leases, and the locks and elections built on them.
//
// A contender for either writes the key NAME/LEASE-IN-HEX under its lease, and the oldest such key holds.
import { call } from "../etcd/gateway.js";
import { range, reads } from "../etcd/kv.js";
import { mayWrite, mayWriteSome, unlessDenied } from "../etcd/rights.js";
import { keySpan, prefixSpan } from "../etcd/spans.js";
import { brief, unescaped } from "../text/bytes.js";
import { duration, hexId, number } from "../text/units.js";
import { ask, searchForm } from "../ui/dialog.js";
import {
  andMore,
  badge,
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
} from "../ui/dom.js";

const PAGE_LEASES = 25;
const SHOWN_KEYS = 10;
/** The member sorts a queue by visiting all its keys, so larger prefixes are not taken for one. */
const MAX_QUEUE = 10_000;
const REFRESH_MS = 5000;

/** @type {View} */
export function leasesView(params, signal) {
  const query = params.get("find") ?? "";
  return div(
    "page stack",
    searchForm("leases", "Find", "Find", "Lease ID, or name of a lock or election", query),
    polled(() => load(query, Number(params.get("from")) || 0), signal, REFRESH_MS),
  );
}

/** @param {string} query @param {number} from */
async function load(query, from) {
  if (reads.local)
    throw new Error("Only the leader knows the time left of leases, and this member cannot ask it.");
  const listed = await call("lease/leases").catch(unlessDenied);
  const ids = (listed?.leases ?? [])
    .map(({ ID }) => ID)
    .filter((id) => hexId(id).padStart(16, "0").includes(query))
    .sort();
  const leases = await Promise.all(
    ids.slice(from, from + PAGE_LEASES).map((ID) => call("lease/timetolive", { ID, keys: true })),
  );
  const names = new Set([...(query ? [unescaped(query)] : []), ...leases.flatMap(lockNames)]);
  const queues = await Promise.all(
    [...names]
      .sort()
      .slice(0, PAGE_LEASES)
      .map((name) => queueRows(name).catch(unlessDenied)),
  );
  const link = (label = "", to = 0) =>
    h("a", { href: `#leases?${new URLSearchParams({ find: query, from: String(to) })}` }, label);
  const partial = ids.length > PAGE_LEASES || names.size > PAGE_LEASES;
  return [
    heading(
      "Locks and elections",
      partial && note(`Up to ${PAGE_LEASES}, of the leases below. Find others by name.`),
    ),
    table(
      ["Name", "Holder", "Queue"],
      queues.flatMap((rows) => rows ?? []),
      "None found.",
    ),
    heading(
      "Leases",
      from > 0 && link("Previous", from - PAGE_LEASES),
      note(`${leases.length} of ${number(ids.length)}`),
      from + PAGE_LEASES < ids.length && link("Next", from + PAGE_LEASES),
    ),
    table(
      ["ID", "Time left", "Granted", "Keys", ""],
      leases.map(leaseRow),
      listed ? "No leases." : "You may not list the leases.",
    ),
  ];
}

/** @param {Wire.Lease} lease */
function lockNames({ ID, keys = [] }) {
  const suffix = `/${hexId(ID)}`;
  return keys
    .map(atob)
    .filter((key) => key.endsWith(suffix))
    .map((key) => key.slice(0, -suffix.length));
}

/** One row, or none if `name` is not a lock or election. @param {Bytes} name @returns {Promise<Child[][]>} */
async function queueRows(name) {
  const span = prefixSpan(`${name}/`);
  const { count } = await range(span, { count_only: true });
  if (count > MAX_QUEUE) return [[code(brief(name)), "–", `${number(count)} keys, too many to order`]];
  const { entries } = await range(span, { sort_target: "CREATE", sort_order: "ASCEND", limit: SHOWN_KEYS });
  if (!entries.some(({ key, lease }) => lease !== "0" && key.endsWith(`/${hexId(lease)}`))) return [];
  const [holder, ...queue] = entries.map(({ key, value }, at) =>
    div(
      "row",
      keyLink(key, 0, brief(key.slice(name.length + 1))),
      value && badge(brief(value, 60), at ? "" : "good"),
    ),
  );
  return [
    [code(brief(name)), holder, queue.length > 0 ? [queue, andMore(count - SHOWN_KEYS)] : note("empty")],
  ];
}

/** @param {Wire.Lease} lease */
function leaseRow({ ID, TTL = "0", grantedTTL = "0", keys = [] }) {
  const revoke = () =>
    ask(
      { title: `Revoke lease ${hexId(ID)}?`, verb: "Revoke", danger: true },
      note("All its keys are deleted."),
      () => call("lease/revoke", { ID }),
    );
  return [
    code(hexId(ID)),
    div("row", h("progress", { value: TTL, max: grantedTTL }), duration(TTL)),
    duration(grantedTTL),
    [keys.slice(0, SHOWN_KEYS).map((key) => div("", keyLink(atob(key)))), andMore(keys.length - SHOWN_KEYS)],
    mayWriteSome() &&
      keys.every((key) => mayWrite(keySpan(atob(key)))) &&
      titled(button("Revoke", revoke, "danger"), hexId(ID)),
  ];
}
