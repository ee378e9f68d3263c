// Makes a folder equal to its state at an earlier revision, by the rules of `etcdctl rollback`.
import { count, scan } from "../etcd/kv.js";
import { NO_LEASE } from "../etcd/leases.js";
import { mayReadAll, mayWriteSome, readableSpans } from "../etcd/rights.js";
import { timeOf } from "../etcd/timeline.js";
import { brief } from "../text/bytes.js";
import { keys, localTime, number, timeZone } from "../text/units.js";
import { Question } from "../ui/dialog.js";
import { badge, code, div, facts, messageOf, note } from "../ui/dom.js";
import { nameOf } from "./actions.js";
import { NotAtomic, apply, differences, fitsOneTransaction, requireWritable } from "./plan.js";
import { SHOWN_KEYS, TONES, previewed, sample, valueCell } from "./preview.js";
import { LIMITS, divide, isReserved } from "./reserved.js";

/** @import {Step} from "./plan.js" */

/** In the order of the preview, which shows the losses first. @type {[Step["state"], string][]} */
const ACTIONS = [
  ["surplus", "delete"],
  ["different", "overwrite"],
  ["new", "restore"],
];

/** A prefix without a separator would include other folders: `/config` includes `/config-prod/`. @param {Bytes} prefix */
export const mayRestore = (prefix) => /[/:.]$/.test(prefix) && mayWriteSome(prefix);

/** What it takes to return to `revision` from the present. @param {Bytes} prefix @param {number} revision @param {AbortSignal} signal */
async function planRestore(prefix, revision, signal) {
  const spans = readableSpans(prefix);
  const present = await count(spans, 0);
  /** @type {Step[]} */
  const steps = [];
  /** @type {{key: Bytes, reason: string}[]} */
  const skipped = [];
  for (const { key, before, after } of await differences(spans, revision, present.revision, signal)) {
    if ([before, after].some((entry) => entry && entry.lease !== NO_LEASE))
      skipped.push({ key, reason: "It has or had a lease, so it belongs to a running program." });
    else if (isReserved(key, prefix))
      skipped.push({ key, reason: `It is a limit of the cluster. Restore ${LIMITS} to change it.` });
    else {
      const state = !before ? "surplus" : after ? "different" : "new";
      steps.push({ key, value: before?.value ?? "", lease: NO_LEASE, stored: after, state, ended: false });
    }
  }
  // Deletions come last, so an interrupted restore leaves a renamed key twice rather than not at all.
  steps.sort((a, b) => Number(a.state === "surplus") - Number(b.state === "surplus"));
  return { steps, skipped, undo: present.revision, isEmptyNow: present.keys === 0 };
}

/** @typedef {Awaited<ReturnType<typeof planRestore>>} Plan */

/** @param {Plan} plan @param {Step["state"]} state */
const stepsOf = ({ steps }, state) => steps.filter((step) => step.state === state);

/** @param {Plan} plan */
function rowsOf(plan) {
  const changed = ACTIONS.flatMap(([state, action]) =>
    stepsOf(plan, state)
      .slice(0, SHOWN_KEYS)
      .map((step) => [code(brief(step.key)), badge(action, TONES[state]), valueCell(step)]),
  );
  const skipped = plan.skipped
    .slice(0, SHOWN_KEYS)
    .map(({ key, reason }) => [code(brief(key)), badge("skip"), note(reason)]);
  return [...changed, ...skipped];
}

/**
 * The guards cover the keys that are written. This notices changes to the folder's other keys, and added ones.
 * @param {Bytes} prefix @param {number} revision @param {AbortSignal} signal
 */
async function verify(prefix, revision, signal) {
  const { steps } = await planRestore(prefix, revision, signal).catch((cause) => {
    throw new Error(`The keys were written, but could not be checked. ${messageOf(cause)}`, { cause });
  });
  if (steps.length > 0)
    throw new Error(
      `Another client has written meanwhile, so ${keys(steps.length)} still ${steps.length > 1 ? "differ, such as" : "differs:"} ${brief(steps[0].key)}.`,
    );
}

/** @param {Bytes} prefix @param {number} revision @param {Plan} plan @param {boolean} atomic @param {number} [time] */
function contentOf(prefix, revision, plan, atomic, time) {
  const total = plan.steps.length + plan.skipped.length;
  const [deleted, overwritten, restored] = ACTIONS.map(([state]) => number(stepsOf(plan, state).length));
  return [
    facts({
      Revision: number(revision),
      Time: time ? `${localTime(time)} ${timeZone()}` : "unknown",
      Delete: deleted,
      Overwrite: overwritten,
      Restore: restored,
      Skip: number(plan.skipped.length),
    }),
    !mayReadAll(prefix) && div("banner", "Only the keys that you may read are restored."),
    !atomic &&
      div(
        "banner",
        "This takes several transactions, so other clients can see a partial result. If it stops, preview it again to finish.",
      ),
    total > 0
      ? sample(["Key", "Change", "Value"], rowsOf(plan), total)
      : note("The folder is already as it was then."),
  ];
}

/** @param {Bytes} prefix @param {number} revision @returns {Promise<import("./actions.js").Result>} */
export function restoreFolder(prefix, revision) {
  let limited = false;
  /** The revision before the first write, also if that was in an earlier attempt. @type {number | undefined} */
  let undo;
  const title = `Restore ${nameOf(prefix)} to revision ${number(revision)}`;
  return previewed({ title, verb: "Restore" }, async (signal) => {
    const [plan, time] = await Promise.all([planRestore(prefix, revision, signal), timeOf(revision)]);
    const { steps, skipped } = plan;
    if (plan.isEmptyNow && steps.length + skipped.length === 0)
      throw new Error(`There is no key in this folder, now or at revision ${number(revision)}.`);
    requireWritable(steps);
    const atomic = steps.length <= 1 || (!limited && fitsOneTransaction(steps));
    const empties = steps.length > 0 && (await restoresNoKey(prefix, revision, plan, signal));
    /** @type {import("./preview.js").Preview["run"]} */
    const run = async (progress, signal) => {
      const advice = () => (undo ? ` To undo this, restore revision ${number(undo)}.` : "");
      const advance = (text = "") => {
        undo ??= plan.undo;
        progress(text);
      };
      try {
        await apply(steps, { replace: true, ended: "skip", atomic }, advance, signal);
        await verify(prefix, revision, signal);
      } catch (cause) {
        limited ||= cause instanceof NotAtomic;
        throw new Error(messageOf(cause) + advice(), { cause });
      }
      const done = `Restored ${nameOf(prefix)} to revision ${number(revision)}, which changed ${keys(steps.length)}.`;
      return done + (skipped.length > 0 ? ` Skipped ${keys(skipped.length)}.` : "") + advice();
    };
    const warning = `${nameOf(prefix)} had no keys then, apart from leased ones. This empties it.`;
    const question = empties ? new Question(warning, "Empty the folder") : undefined;
    return { content: contentOf(prefix, revision, plan, atomic, time), run, question };
  });
}

/**
 * Whether the folder had no key at `revision` but those that a restore leaves alone.
 * @param {Bytes} prefix @param {number} revision @param {Plan} plan @param {AbortSignal} signal
 */
async function restoresNoKey(prefix, revision, plan, signal) {
  const skipped = new Set(plan.skipped.map(({ key }) => key));
  for await (const entries of scan(divide(prefix).own, revision)) {
    signal.throwIfAborted();
    if (entries.some(({ key, lease }) => lease === NO_LEASE && !skipped.has(key))) return false;
  }
  return true;
}
