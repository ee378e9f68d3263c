// The frame of every page: navigation, the state of the connection, and global shortcuts.
import {
  claimAddress,
  clearAddress,
  clearForeignAddress,
  modeQuery,
  rememberMode,
} from "./access/address.js";
import { logIn } from "./access/login.js";
import { followAccess, keepToken } from "./access/session.js";
import { scrape } from "./cluster/metrics.js";
import { listMembers, otherConsoles, unreachablePeers } from "./cluster/peers.js";
import { Refusal, call, requireLogin, session } from "./etcd/gateway.js";
import { reads } from "./etcd/kv.js";
import { forgetRights, loadRights } from "./etcd/rights.js";
import { alarmOf, explainAlarm } from "./etcd/sentences.js";
import { pause, repeat } from "./etcd/timing.js";
import { keysView } from "./keys/view.js";
import { visibleName } from "./text/bytes.js";
import { isNearlyFull, number } from "./text/units.js";
import { dismiss } from "./ui/dialog.js";
import { badge, button, fill, h, messageOf, problem } from "./ui/dom.js";

const STATUS_EVERY_MS = 2000;
/** Longer, because each check of the peers downloads all metrics. */
const PEERS_EVERY_MS = 5000;
const BUSY_AFTER_MS = 3000;

/** The link to a page that `resumes` leads to its last address. @type {{name: string, resumes?: boolean, load: () => Promise<View>}[]} */
const PAGES = [
  { name: "Keys", load: async () => keysView },
  { name: "Live", resumes: true, load: async () => (await import("./live.js")).liveView },
  { name: "Cluster", load: async () => (await import("./cluster/view.js")).clusterView },
  { name: "Leases", load: async () => (await import("./cluster/leases.js")).leasesView },
  { name: "Users", load: async () => (await import("./access/view.js")).usersView },
  { name: "Clients", load: async () => (await import("./cluster/clients.js")).clientsView },
];

const hashes = PAGES.map(({ name }) => `#${name.toLowerCase()}`);
const links = PAGES.map(({ name }, at) => h("a", { href: hashes[at] }, name));
const state = h("span", { class: "state" });
const release = h("small", { class: "release" });
const account = h("span", { class: "row" });
const banner = h("div", { class: "banner bad", role: "alert" });
const main = h("main", {});
const staleBanner = h("div", { class: "banner stale", role: "status" });
let visit = new AbortController();
/** Lets the open page follow an address of its own without being rebuilt. @type {{at: number, follow: Follower} | undefined} */
let follower;
/** The names of the members that this one cannot reach. @type {string[]} */
let unreachable = [];
let memberId = "";

function address() {
  const [hash, query] = location.hash.split(/\?(.*)/);
  return { at: Math.max(0, hashes.indexOf(hash)), params: new URLSearchParams(query) };
}

function toggleReadOnly() {
  session.readOnly = !session.readOnly;
  rememberMode();
  route();
  // The banners' links to other members carry the mode.
  checkMember();
}

function showAccount() {
  const { user, token, readOnly } = session;
  fill(
    account,
    readOnly && badge("Read-only", "warn"),
    button(readOnly ? "Allow changes" : "Switch to read-only", toggleReadOnly),
    user && h("b", {}, visibleName(user)),
    user && (token ? button("Log out", endSession) : !reads.learner && button("Log in", logInAsAnother)),
  );
}

/** The token exists only in memory, so a reload drops it. */
function endSession() {
  clearAddress();
  location.reload();
}

const logInAsAnother = () => requireLogin("A password takes the place of your certificate.");

async function route() {
  visit.abort();
  const { signal } = (visit = new AbortController());
  const { at } = address();
  [follower, reads.stale] = [undefined, false];
  links.forEach((link, index) => (link.ariaCurrent = index === at ? "page" : null));
  document.title = `${PAGES[at].name} · etcd ${location.host}`;
  showAccount();
  fill(main);
  try {
    // The status tells who the user is, and whether there is a quorum.
    const [view] = await Promise.all([PAGES[at].load(), firstStatus.then(loadRights)]);
    if (signal.aborted) return;
    claimAddress();
    if (PAGES[at].resumes) links[at].href = location.hash;
    fill(
      main,
      view(address().params, signal, (follow) => (follower = { at, follow })),
    );
  } catch (error) {
    // Browsers remember a failed import, which is a `TypeError`, until the page is reloaded.
    if (!signal.aborted)
      fill(main, problem(error, error instanceof TypeError ? () => location.reload() : route));
  }
}

/** Loads the code of all pages, which could not be loaded during an outage. A failure shows when its page is opened. */
const preload = () => Promise.allSettled([...PAGES.map(({ load }) => load()), import("./folders/view.js")]);

/** Loads again whatever has failed during an outage, or at a limit. */
function recover() {
  session.interrupted = false;
  for (const retry of main.querySelectorAll(".retry")) if (retry instanceof HTMLElement) retry.click();
}

/** Drops everything that the previous user has seen or begun. @param {string} before That user. */
function changeUser(before) {
  if (before !== session.user) {
    dismiss("dialog:not(.login)");
    document.querySelector(".toast")?.remove();
    session.kept.clear();
    forgetRights();
    clearForeignAddress();
    links.forEach((link, at) => (link.href = hashes[at]));
    // It may name the limit that has refused the previous user.
    fill(banner);
  }
  route();
}

/** Replaces a banner's content only if it differs, so that its links stay clickable. @param {HTMLElement} element @param {Child[]} content */
function update(element, ...content) {
  const fresh = h("div", {}, content);
  if (!fresh.isEqualNode(h("div", {}, [...element.cloneNode(true).childNodes])))
    fill(element, [...fresh.childNodes]);
}

/**
 * @param {string} label @param {string} warning @param {string[]} faults The cluster's problems, each in a few words.
 * @param {Child} [links]
 */
function showState(label, warning, faults = [], links) {
  state.textContent = [label, ...faults].join(" · ");
  state.classList.toggle("bad", warning !== "" || faults.length > 0);
  update(banner, warning, links);
  banner.classList.remove("critical");
}

/** Why the page's data may be stale, or "" if it is current. @param {boolean} hasLeader */
function describeStaleness(hasLeader) {
  const ownData = "You see its own data, which may be stale, and cannot write.";
  if (!hasLeader) return `No quorum: this member has no leader. ${ownData} Run etcdctl doctor.`;
  if (reads.local) return `This member is a learner. ${ownData}`;
  return reads.stale ? "This page was read without a quorum, and may be stale." : "";
}

/** @param {boolean} hasLeader */
function showStaleness(hasLeader) {
  const text = describeStaleness(hasLeader);
  staleBanner.classList.toggle("critical", !hasLeader);
  update(staleBanner, text, text && (reads.local ? otherConsoles(memberId) : button("Read again", route)));
}

/** @param {string[]} errors Of the member's status. */
async function describeAlarms(errors) {
  if (errors.length === 0) return [];
  // Without the list, the sentences show ids instead of names.
  const members = await listMembers().catch(() => []);
  return errors.map((error) => explainAlarm(error, members));
}

async function checkMember() {
  const busy = setTimeout(() => {
    if (!session.pending)
      showState("Waiting", "The member is slow to answer. What you see may be out of date.");
  }, BUSY_AFTER_MS);
  try {
    const status = await call("maintenance/status");
    const { header, leader, isLearner = false, errors = [] } = status;
    const isPlainLearner = isLearner && ((await scrape().catch(() => undefined))?.isPlainLearner ?? true);
    memberId = header.member_id;
    // A read that has found no quorum sets `local` too.
    session.interrupted ||= reads.local;
    Object.assign(reads, {
      local: !leader || isPlainLearner,
      learner: isPlainLearner,
      revision: Number(header.revision),
    });
    if (session.interrupted && !reads.local) recover();
    const alarms = await describeAlarms(errors.filter((error) => !error.includes("no leader")));
    const faults = leader ? [] : ["no leader"];
    if (unreachable.length > 0) faults.push(`${unreachable.join(", ")} unreachable`);
    const raised = new Set(errors.flatMap((error) => alarmOf(error)?.alarm ?? []));
    for (const alarm of raised) faults.push(`${alarm} alarm`);
    if (isNearlyFull(status) && !raised.has("NOSPACE")) faults.push("quota nearly full");
    showState(`Revision ${number(header.revision)}`, alarms.join(" "), faults);
    banner.classList.toggle("critical", raised.size > 0);
    showStaleness(Boolean(leader));
  } catch (error) {
    const label = error instanceof Refusal && error.definite ? "Refused" : "Offline";
    showState(
      label,
      `${messageOf(error)} What you see may be out of date. Retrying…`,
      [],
      otherConsoles(memberId),
    );
    // Whether the member has a quorum is no longer known.
    fill(staleBanner);
  } finally {
    clearTimeout(busy);
  }
}

/** @param {string} version */
function showRelease(version) {
  release.textContent = version && `oxetcd ${version}`;
}

async function checkPeers() {
  try {
    const metrics = await scrape();
    showRelease(metrics.release);
    unreachable = await unreachablePeers(metrics.peers);
    if (await followAccess(metrics.authRevision)) route();
  } catch {
    // A member that does not answer is reported by `checkMember`.
    unreachable = [];
  }
}

/** The other checks wait for a login, which needs a quorum. The metrics show without a login whether there is one. */
async function checkWhileLoggedOut() {
  if (!session.pending) return;
  const metrics = await scrape().catch(() => undefined);
  if (!metrics || !session.pending) return;
  showRelease(metrics.release);
  if (metrics.isPlainLearner)
    return showState(
      "Logged out",
      "This member is a learner, so you cannot log in. Open the console of a voting member.",
    );
  const warning = "No quorum: this member has no leader, so you cannot log in. Run etcdctl doctor.";
  showState("Logged out", metrics.hasLeader ? "" : warning, metrics.hasLeader ? [] : ["no leader"]);
  banner.classList.toggle("critical", !metrics.hasLeader);
  reads.local = !metrics.hasLeader;
  // A failure is tried again at the next check.
  await followAccess(metrics.authRevision).catch(() => {});
}

session.changed = changeUser;
session.logIn = async (reason) => {
  // Nobody can log in at a learner. The refused requests are repeated until that changes.
  if (!reason && (await scrape().catch(() => undefined))?.isPlainLearner) return pause(PEERS_EVERY_MS);
  await logIn(reason);
  showAccount();
};
function followAddress() {
  if (follower?.at !== address().at) return route();
  claimAddress();
  follower.follow(address().params);
}

addEventListener("hashchange", followAddress);
// Browsers keep a page that was left, with its token, for the Back button. Its user may have gone since.
addEventListener("pageshow", ({ persisted }) => {
  if (!persisted) return;
  fill(document.body);
  location.reload();
});
addEventListener("popstate", () => {
  clearForeignAddress();
  if (location.search === modeQuery()) return;
  // This entry is from before the mode was switched. Browsers need not report its hash as changed.
  rememberMode();
  followAddress();
});
addEventListener("keydown", (event) => {
  if (event.key !== "/" || document.activeElement?.closest("input, textarea, select, dialog")) return;
  event.preventDefault();
  const search = main.querySelector("input");
  // In a narrow window, the open key covers the search.
  if (!search?.checkVisibility()) main.querySelector("button.back")?.dispatchEvent(new Event("click"));
  search?.focus();
});
const brand = h("b", { class: "brand" }, h("img", { src: "icon.svg", alt: "" }), location.host, release);
fill(document.body, h("header", {}, brand, h("nav", {}, links), state, account), banner, staleBanner, main);
const firstStatus = checkMember();
route();
repeat(checkWhileLoggedOut, STATUS_EVERY_MS);
keepToken();
await firstStatus;
repeat(checkPeers, PEERS_EVERY_MS);
preload();
await pause(STATUS_EVERY_MS);
repeat(checkMember, STATUS_EVERY_MS);
