// Keeps the session in step with the member: the token, and changes of users and roles.
import { call, session } from "../etcd/gateway.js";
import { reads } from "../etcd/kv.js";
import { loadRights } from "../etcd/rights.js";
import { dismiss } from "../ui/dialog.js";
import { logOut } from "./login.js";

/** Browsers slow this to once a minute, which is still well within the default --auth-token-ttl. */
const KEEP_TOKEN_MS = 2000;

/** The revision of the users and roles that the session reflects. */
let followed = NaN;

/** Uses the token while the tab is hidden. It would otherwise expire, and without a quorum nobody can log in again. */
export async function keepToken() {
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, KEEP_TOKEN_MS));
    // The frame reports failures when the tab is visible again.
    if (document.hidden && session.token) await call("maintenance/status").catch(() => {});
  }
}

/**
 * Follows what other clients have done to users and roles. Resolves to whether the user's rights have changed.
 * @param {number} revision Of the users and roles, from the metrics.
 */
export async function followAccess(revision) {
  if (revision === followed || reads.local || !(session.user || session.pending)) return false;
  const { enabled } = await call("auth/status");
  followed = revision;
  if (enabled) return !session.pending && loadRights();
  logOut();
  dismiss(".login");
  return false;
}
