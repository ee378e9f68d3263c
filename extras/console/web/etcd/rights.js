// What roles grant. A range is refused if any part of it is forbidden, so the page asks only for readable spans.
import { call, isRefusal, requireLogin, session } from "./gateway.js";
import { NO_QUORUM, reads } from "./kv.js";
import { clip, covers, disjoint, prefixSpan } from "./spans.js";

const ALL = [prefixSpan("")];
const UNKNOWN = { root: true, readable: ALL, writable: ALL };
/** The rights of the user, as last loaded. They only decide what the page offers; the member enforces them. */
let rights = UNKNOWN;

export function forgetRights() {
  rights = UNKNOWN;
}

/** @param {string} name */
export const rolesOf = async (name) => (await call("auth/user/get", { name })).roles ?? [];

/** @param {string} role @returns {Promise<Grant[]>} */
export async function grantsOfRole(role) {
  if (role === "root") return [{ ...prefixSpan(""), role, type: "READWRITE", wire: {} }];
  const { perm = [] } = await call("auth/role/get", { role });
  return perm.map((wire) => {
    const start = atob(wire.key ?? "") || "\0";
    return {
      start,
      end: atob(wire.range_end ?? "") || `${start}\0`,
      role,
      type: wire.permType ?? "READ",
      wire,
    };
  });
}

/** @param {string} name */
export const grantsOfUser = async (name) =>
  (await Promise.all((await rolesOf(name)).map(grantsOfRole))).flat();

/**
 * Resolves to whether the rights have changed.
 * Roles are read through the log, so without a quorum the last known rights stay.
 */
export async function loadRights() {
  const { user } = session;
  const before = JSON.stringify(rights);
  if (!user || reads.local) return false;
  try {
    const grants = await grantsOfUser(user);
    const spans = (right = "") => disjoint(grants.filter(({ type }) => type.includes(right)));
    const root = grants.some(({ role }) => role === "root");
    rights = { root, readable: spans("READ"), writable: spans("WRITE") };
  } catch (error) {
    if (isRefusal(error, /user name not found|permission denied/) && session.viaGrpc && !session.token) {
      rights = { root: false, readable: [], writable: [] };
      await requireLogin(`Your certificate names ${user}, who is not a user of this cluster.`);
    } else if (!isRefusal(error, NO_QUORUM)) throw error;
  }
  return JSON.stringify(rights) !== before;
}

/** The readable keys with a prefix. @param {Bytes} prefix */
export const readableSpans = (prefix = "") => clip(session.user ? rights.readable : ALL, prefixSpan(prefix));

export const FORBIDDEN_PREFIX = "You may not read any key with this prefix.";

/** Whether the user may read every key with a prefix. @param {Bytes} prefix */
export const mayReadAll = (prefix = "") => covers(readableSpans(prefix), prefixSpan(prefix));

export const isRoot = () => !session.user || rights.root;
export const mayAdminister = () => !session.readOnly && isRoot();

/** Every write compares a revision, which needs the right to read. @param {Span} span */
export const mayWrite = (span) =>
  !session.readOnly && (isRoot() || (covers(rights.writable, span) && covers(rights.readable, span)));

/** @param {Bytes} prefix */
export const mayWriteSome = (prefix = "") =>
  !session.readOnly &&
  (isRoot() || readableSpans(prefix).some((span) => clip(rights.writable, span).length > 0));

/** For `catch`: turns a missing permission into `undefined`. @param {unknown} error */
export function unlessDenied(error) {
  if (!isRefusal(error, /permission denied/)) throw error;
  return undefined;
}
