// The errors of members and proxies, and alarms, as sentences that say what to do.
import { hexId } from "../text/units.js";

const FREE_SPACE =
  "Delete keys that you do not need. Then, on the Cluster page, save a Snapshot, click Compact, and Disarm the alarm.";

export const CHANGE_LIMIT = "An administrator can change that with etcdctl limit.";

/** In a sentence, `$0` stands for the match, and `$1` for its first group. @type {[RegExp, string][]} */
const SENTENCES = [
  [/^HTTP 40[17]/, "The proxy in front of the member wants a login. Reload the page."],
  [/^HTTP 413/, "The request is too large for the proxy in front of the member (HTTP 413)."],
  [/^HTTP 50[23]/, "The proxy cannot reach the member ($0)."],
  [/^HTTP 504/, "The member did not answer the proxy in time (HTTP 504)."],
  [/^HTTP \d+/, "The proxy in front of the member refused the request ($0)."],
  [/is not the member's/, "Something other than the member answered, such as a proxy's login page. Reload."],
  [
    /^CommonName of client/,
    "This connection's certificate has a common name, which a reverse proxy or a separate HTTP port cannot use " +
      "while authentication is enabled. Use a certificate without one, or open the member's gRPC port directly.",
  ],
  [/^no leader/, "The member has no leader. Writes and logins need a quorum."],
  [/^request timed out/, "The cluster did not answer in time, and may have no quorum."],
  [/^limit exceeded: user (".*") has \S+, and so is suspended/, `The user $1 is suspended. ${CHANGE_LIMIT}`],
  [
    /^limit exceeded: (user|prefix) (".*") has ([\w-]+)=(\d+)(.*)/,
    `The $1 $2 has reached its limit of $4 $3$5. ${CHANGE_LIMIT}`,
  ],
  [/database space exceeded/, `The database is full. ${FREE_SPACE}`],
  [/required revision has been compacted/, "That revision has been compacted."],
  [/required revision is a future/, "That revision does not exist yet."],
  [/requested lease not found/, "The lease has ended."],
  [/too large lease TTL/, "That lifetime is too long for a lease."],
  [
    /request is too large|message larger than max/,
    "The request is too large for the member's --max-request-bytes.",
  ],
  [
    /not supported for learner/,
    "This member is a learner, which cannot do this. Open the console of a voting member.",
  ],
  [/^not leader/, "This member is no longer the leader."],
  [/permission denied/, "Your roles do not permit this."],
  [/^authentication failed/, "The user name or the password is wrong."],
  [
    /invalid auth management/,
    "While authentication is enabled, the user root and the role root must exist, and root must keep that role.",
  ],
  [/^root user does not/, "First add a user named root, and grant it the role root."],
  [/^(user|role) name already exists/, "That name is taken."],
  [/^user name not found/, "That user does not exist."],
  [/^role name not found/, "That role does not exist."],
];

/** @param {string} reason */
export function explain(reason) {
  const [pattern, sentence] = SENTENCES.find(([pattern]) => pattern.test(reason)) ?? [];
  return sentence?.replace(/\$(\d)/g, (_, group) => pattern?.exec(reason)?.[group] ?? "") ?? reason;
}

/** @type {Record<string, string>} */
const ALARMS = {
  NOSPACE: `is out of space (NOSPACE), so the cluster refuses puts. ${FREE_SPACE}`,
  CORRUPT:
    "has data that differs from the others' (CORRUPT), so the cluster refuses writes. " +
    "Run etcdctl doctor before you replace a member, because the majority can be the wrong side.",
};

/** The alarm that an entry of a status's `errors` reports, if any. @param {string} error */
export function alarmOf(error) {
  const [, memberID = "0", alarm] = error.match(/(?:memberID:\s*(\d+)\s+)?alarm:\s*(\w+)/) ?? [];
  return alarm ? { memberID, alarm } : undefined;
}

/** @param {string} error An entry of a status's `errors`. @param {Wire.Member[]} members */
export function explainAlarm(error, members) {
  const { memberID, alarm } = alarmOf(error) ?? {};
  if (!memberID || !alarm) return explain(error.replace("etcdserver: ", ""));
  const name = members.find(({ ID }) => ID === memberID)?.name ?? hexId(memberID);
  return `Member ${name} ${ALARMS[alarm] ?? `has raised the alarm ${alarm}.`}`;
}
