// The users and connections of this member, and the limits of the cluster.
import { getJson } from "../etcd/gateway.js";
import { number, size } from "../text/units.js";
import { andMore, code, div, heading, note, polled, table } from "../ui/dom.js";
import { listMembers, otherConsoles } from "./peers.js";

/**
 * @typedef {{requests: number, refusals: number, received_bytes: number, sent_bytes: number}} Traffic
 * @typedef {Traffic & {user: string, leases: number, watchers: number}} User
 * @typedef {Traffic & {user: string, address: string, watchers: number, lag: number, lagging_key: string | null}} Connection
 * @typedef {{member: string, member_id: string, uptime_ms: number, users: User[], connections: Connection[], limits: Wire.Limit[], malformed: Record<string, string>}} Report
 */

const SHOWN_ROWS = 50;
/** The bytes, and the leases and watchers, that rank like one request per second, as in etcdctl top. */
const BYTES_PER_REQUEST = 4096;
const HELD_PER_REQUEST = 10;

/** @type {View} */
export function clientsView(_, signal) {
  /** @type {Report | undefined} */
  let before;
  const load = async () => {
    // This call asks for a login if the token is missing or has expired.
    await listMembers();
    /** @type {Report} */
    const report = await getJson("clients");
    const others = otherConsoles(String(BigInt(`0x${report.member_id}`)), "clients");
    const scope = note(`This page shows the member ${report.member}.`, others);
    const sections = [scope, limits(report), users(report, before), connections(report)];
    before = report;
    return sections;
  };
  return div("page stack", polled(load, signal));
}

const shownUser = (name = "") => (name ? code(name) : "Anonymous");

/** @param {Report} report */
function limits({ limits, malformed }) {
  const rows = limits.map(({ kind, subject, max, used, refusals }) => {
    const unit = kind === "requests" || kind === "write-bytes" ? "/s" : "";
    const amount = (value = 0) => (kind.endsWith("bytes") ? size(value) : number(value)) + unit;
    const isSuspended = unit !== "" && max === 0;
    return [code(subject), kind, isSuspended ? "Suspended" : amount(max), amount(used), number(refusals)];
  });
  return [
    heading("Limits", note("Use and refusals on this member.")),
    table(
      ["User or prefix", "Limit", "Maximum", "Used", "Refusals"],
      rows,
      "None. Set them with etcdctl limit.",
    ),
    Object.entries(malformed).map(([key, reason]) => note(code(key), ` is ignored: ${reason}.`)),
  ];
}

/** Rates since the report `before`, ranked as by etcdctl top. @param {Report} report @param {Report} [before] */
function users(report, before) {
  const title = heading("Users", note("On this member. etcdctl top --by user covers all members."));
  // The counters begin anew when the member restarts.
  if (!before || before.uptime_ms >= report.uptime_ms)
    return [title, div("card empty", "Measuring the rates…")];
  const seconds = (report.uptime_ms - before.uptime_ms) / 1000;
  const known = new Map(before.users.map((user) => [user.user, user]));
  const loads = report.users.map((user) => {
    const rate = (/** @type {keyof Traffic} */ field) =>
      Math.max(0, user[field] - (known.get(user.user)?.[field] ?? 0)) / seconds;
    const weight =
      rate("requests") +
      (rate("received_bytes") + rate("sent_bytes")) / BYTES_PER_REQUEST +
      (user.leases + user.watchers) / HELD_PER_REQUEST;
    const isRefused = rate("refusals") > rate("requests") / 10;
    const cells = [
      shownUser(user.user),
      number(rate("requests")),
      number(rate("refusals")),
      size(rate("received_bytes")),
      size(rate("sent_bytes")),
      number(user.leases),
      number(user.watchers),
    ];
    return { isRefused, weight, cells };
  });
  // A user who is refused more than now and then comes first: its limits hide the load that it asks for.
  loads.sort((one, other) => Number(other.isRefused) - Number(one.isRefused) || other.weight - one.weight);
  return [
    title,
    table(
      ["User", "Requests/s", "Refusals/s", "Received/s", "Sent/s", "Leases", "Watchers"],
      loads.slice(0, SHOWN_ROWS).map(({ cells }) => cells),
    ),
    andMore(loads.length - SHOWN_ROWS),
  ];
}

/** @param {Report} report */
function connections({ connections }) {
  connections.sort((one, other) => other.lag - one.lag || other.requests - one.requests);
  const rows = connections
    .slice(0, SHOWN_ROWS)
    .map((one) => [
      shownUser(one.user),
      code(one.address),
      number(one.requests),
      number(one.refusals),
      size(one.received_bytes),
      size(one.sent_bytes),
      number(one.watchers),
      one.lagging_key === null ? "" : [`${number(one.lag)} revisions at `, code(one.lagging_key)],
    ]);
  return [
    heading("Connections", note("On this member. etcdctl client list covers all members.")),
    table(["User", "Address", "Requests", "Refusals", "Received", "Sent", "Watchers", "Lag"], rows),
    andMore(connections.length - SHOWN_ROWS),
  ];
}
