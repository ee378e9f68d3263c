// Samples of /metrics, and the figures that two consecutive samples give.
import { request } from "../etcd/gateway.js";

const WINDOW_MS = 5 * 60_000;
/** Samples further apart than this are not compared, which leaves a gap in the plots. */
const MAX_STEP_MS = 30_000;

/** @typedef {{time: number, requests: number, latency: number, fsync: number, events: number, memory: number}} Point */

/** The last minutes; NaN where a figure is unknown. @type {Point[]} */
export const points = [];
/** The revision of the users and roles in the last scrape. */
export const latest = { authRevision: 0 };
/** @type {ReturnType<typeof parse> | undefined} */
let previous;

/** @param {string} text */
function parse(text) {
  /** The sums of a metric, by the value of one label. @param {string} name */
  const sums = (name, label = "") => {
    /** @type {Map<string, number>} */
    const result = new Map();
    for (const [, labels = "", value] of text.matchAll(new RegExp(`^${name}(\\{.*\\})? (\\S+)$`, "gm"))) {
      const key = labels.match(`[{,]${label}="(.*?)"`)?.[1] ?? "";
      result.set(key, (result.get(key) ?? 0) + Number(value));
    }
    return result;
  };
  const total = (name = "") => sums(name).get("") ?? NaN;
  return {
    time: Date.now(),
    requests: total("grpc_server_started_total"),
    events: total("etcd_debugging_mvcc_events_total"),
    memory: total("process_resident_memory_bytes"),
    keys: total("etcd_debugging_mvcc_keys_total"),
    archiveAge: total("oxetcd_archive_enabled") ? total("oxetcd_archive_age_seconds") : NaN,
    release: [...sums("oxetcd_build_info", "version").keys()].join(),
    hasLeader: total("etcd_server_has_leader") !== 0,
    // A replica is a learner that serves every call.
    isPlainLearner: total("etcd_server_is_learner") === 1 && total("oxetcd_is_replica") !== 1,
    authRevision: total("etcd_debugging_auth_revision"),
    hasDatastore: sums("oxetcd_engine_info", "engine").has("datastore"),
    latency: sums("etcd_server_request_duration_seconds_bucket", "le"),
    fsync: sums("etcd_disk_wal_fsync_duration_seconds_bucket", "le"),
    peers: sums("etcd_network_active_peers", "Remote"),
  };
}

/** In milliseconds, interpolated as Prometheus does. @param {Map<string, number>} now @param {Map<string, number>} before */
function p99(now, before) {
  const added = (bound = "") => (now.get(bound) ?? 0) - (before.get(bound) ?? 0);
  const rank = 0.99 * added("+Inf");
  if (rank <= 0) return NaN;
  let [low, below] = [0, 0];
  for (const bound of now.keys()) {
    if (bound === "+Inf") break;
    if (added(bound) >= rank)
      return 1000 * (low + ((Number(bound) - low) * (rank - below)) / (added(bound) - below));
    [low, below] = [Number(bound), added(bound)];
  }
  return 1000 * low;
}

/** Reads /metrics. */
export async function scrape() {
  const metrics = parse(await (await request("metrics")).text());
  latest.authRevision = metrics.authRevision;
  return metrics;
}

/** Reads /metrics and adds a point. */
export async function sample() {
  const now = await scrape();
  // Counters fall when the member restarts.
  const before =
    previous && now.time - previous.time < MAX_STEP_MS && now.requests >= previous.requests ? previous : now;
  const seconds = (now.time - before.time) / 1000;
  points.push({
    time: now.time,
    requests: (now.requests - before.requests) / seconds,
    events: (now.events - before.events) / seconds,
    latency: p99(now.latency, before.latency),
    fsync: p99(now.fsync, before.fsync),
    memory: now.memory,
  });
  while (points[0].time < now.time - WINDOW_MS) points.shift();
  return (previous = now);
}
