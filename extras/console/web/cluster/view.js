// The cluster as this member sees it. The page calls no other host, so it links to the other members' consoles.
import { call, request } from "../etcd/gateway.js";
import { reads } from "../etcd/kv.js";
import { isRoot, mayAdminister } from "../etcd/rights.js";
import { alarmOf } from "../etcd/sentences.js";
import { hexId, isNearlyFull, number, size } from "../text/units.js";
import { badge, button, code, div, facts, h, heading, note, polled, table, titled } from "../ui/dom.js";
import { compact, defragment, disarm, moveLeader, snapshot } from "./actions.js";
import { sample } from "./metrics.js";
import { consoleLink, listMembers } from "./peers.js";
import { plots } from "./plots.js";

/** @type {View} */
export function clusterView(_, signal) {
  // It appears once the engine is known: an external database frees its space by itself.
  const defragmenting = Object.assign(button("Defragment", defragment), { hidden: true });
  const actions = [
    isRoot() && button("Snapshot", snapshot),
    mayAdminister() && !reads.learner && [defragmenting, button("Compact", compact)],
  ];
  const content = polled((reload) => overview(defragmenting, reload), signal);
  return div("page stack", heading("This member", actions), content);
}

/** @param {HTMLElement} defragmenting @param {() => Promise<void>} reload */
async function overview(defragmenting, reload) {
  const json = async (path = "") => (await request(path)).json();
  const [status, members, metrics, vars, versions] = await Promise.all([
    call("maintenance/status"),
    listMembers(),
    sample(),
    json("debug/vars"),
    json("version"),
  ]);
  defragmenting.hidden = metrics.hasDatastore;
  // The status has the alarms even without a leader, which listing them would need.
  const alarms = (status.errors ?? []).flatMap((error) => alarmOf(error) ?? []);
  const nameOf = (id = "0") => members.find(({ ID }) => ID === id)?.name ?? hexId(id);
  const summary = facts({
    Name: nameOf(status.header.member_id),
    Leader: status.leader ? nameOf(status.leader) : badge("none", "bad"),
    oxetcd: metrics.release,
    "etcd API": status.version,
    "Cluster version": versions.etcdcluster,
    Keys: number(metrics.keys),
    "In use": isNearlyFull(status) ? badge(size(status.dbSizeInUse), "bad") : size(status.dbSizeInUse),
    "On disk": size(status.dbSize),
    Quota: Number(status.dbSizeQuota) < 0 ? "none" : size(status.dbSizeQuota),
    ...(metrics.archiveAge >= 0 && {
      Archive: metrics.archiveAge ? `${number(Math.ceil(metrics.archiveAge))} s behind` : "up to date",
    }),
    Term: number(status.raftTerm),
    "To apply": `${number(Math.max(0, Number(status.raftIndex) - Number(status.raftAppliedIndex)))} entries`,
  });
  members.sort((a, b) => nameOf(a.ID).localeCompare(nameOf(b.ID)));
  const memberRows = members.map((member) =>
    rowOf(member, status, metrics.peers, vars["raft.status"].progress, reload),
  );
  const alarmRows = alarms.map((alarm) => [
    badge(alarm.alarm, "bad"),
    nameOf(alarm.memberID),
    mayAdminister() &&
      !metrics.isPlainLearner &&
      titled(
        button("Disarm", () => disarm(alarm, nameOf(alarm.memberID)).then(reload)),
        `${alarm.alarm} on ${nameOf(alarm.memberID)} (${hexId(alarm.memberID)})`,
      ),
  ]);
  return [
    div("card padded", summary),
    plots(),
    heading(
      "Members",
      Boolean(status.leader) &&
        status.leader !== status.header.member_id &&
        note("The leader's console shows lag and can transfer leadership."),
    ),
    table(
      ["Name", "Role", "Connection", "Lag", "ID", "Console", ""],
      memberRows,
      "A learner does not list the members.",
    ),
    heading("Alarms"),
    table(["Alarm", "Member", ""], alarmRows, status.leader ? "No alarms." : "No alarms are known here."),
    note(
      "The manual in oxetcd's source tree explains this console in ",
      code("docs/keys.md"),
      ", and error messages in ",
      code("docs/troubleshooting.md"),
      ".",
    ),
  ];
}

/**
 * @param {Wire.Member} member @param {Wire.Status} status @param {Map<string, number>} peers
 * @param {Record<string, {match: number}>} progress Empty unless this member leads.
 * @param {() => Promise<void>} reload
 */
function rowOf(member, { leader, header, isLearner }, peers, progress, reload) {
  const id = hexId(member.ID);
  const own = member.ID === header.member_id;
  const lag = progress[hexId(header.member_id)]?.match - progress[id]?.match;
  const urls = (member.clientURLs ?? []).map((url) => div("", consoleLink(url)));
  const eligible =
    mayAdminister() && leader === header.member_id && !member.isLearner && Boolean(peers.get(id));
  // A voter that cannot be reached may be down, or may follow another leader.
  const voter = leader && (own || peers.get(id)) ? "follower" : "voter";
  // A learner does not know which of the others are learners.
  const role = member.isLearner || (own && isLearner) ? "learner" : reads.learner ? "member" : voter;
  return [
    h("b", {}, member.name ?? "not started"),
    member.ID === leader ? badge("leader", "good") : badge(role),
    own ? "this member" : peers.get(id) ? "connected" : badge("unreachable", "bad"),
    Number.isNaN(lag) ? "–" : `${number(Math.max(0, lag))} entries`,
    code(id),
    urls,
    eligible &&
      titled(
        button("Make leader", () => moveLeader(member).then(reload)),
        id,
      ),
  ];
}
