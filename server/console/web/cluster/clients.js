// The users and connections of this member, and the limits of the cluster.
import { call, request, session } from "../etcd/gateway.js";
import { number, size } from "../text/units.js";
import { andMore, code, div, heading, note, polled, table } from "../ui/dom.js";

/**
 * @typedef {{requests: number, refusals: number, received_bytes: number, sent_bytes: number}} Traffic
 * @typedef {Traffic & {user: string, leases: number, watchers: number}} User
 * @typedef {Traffic & {user: string, address: string, watchers: number, lag: number, lagging_key: string | null}} Connection
 * @typedef {{kind: string, subject: string, max: number, used: number, refusals: number}} Limit
 * @typedef {{uptime_ms: number, users: User[], connections: Connection[], limits: Limit[], malformed: Record<string, string>}} Report
 */

const SHOWN_ROWS = 50;
/** The bytes that rank like one request, as in etcdctl top. */
const BYTES_PER_REQUEST = 4096;

/** @type {View} */
export function clientsView(_, signal) {
  /** @type {Report | undefined} */
  let before;
  const load = async () => {
    // This call asks for a login if the token is missing or has expired.
    await call("cluster/member/list");
    /** @type {Record<string, string>} */
    const headers = session.token ? { token: session.token } : {};
    /** @type {Report} */
    const report = await (await request("clients", { headers })).json();
    const sections = [limits(report), users(report, before), connections(report)];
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

/** Rates since the report `before`, or else since the member's startup. @param {Report} report @param {Report} [before] */
function users(report, before) {
  const earlier = before && before.uptime_ms < report.uptime_ms ? before : undefined;
  const seconds = (report.uptime_ms - (earlier?.uptime_ms ?? 0)) / 1000;
  const known = new Map(earlier?.users.map((user) => [user.user, user]));
  const loads = report.users.map((user) => {
    const rate = (/** @type {keyof Traffic} */ field) =>
      Math.max(0, user[field] - (known.get(user.user)?.[field] ?? 0)) / seconds;
    const weight = rate("requests") + (rate("received_bytes") + rate("sent_bytes")) / BYTES_PER_REQUEST;
    const cells = [
      shownUser(user.user),
      number(rate("requests")),
      number(rate("refusals")),
      size(rate("received_bytes")),
      size(rate("sent_bytes")),
      number(user.leases),
      number(user.watchers),
    ];
    return { weight, cells };
  });
  loads.sort((one, other) => other.weight - one.weight);
  return [
    heading("Users", note("On this member. etcdctl top --by user covers all members.")),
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
