// The dialog that shows what a write of many keys would do, and then does it.
import { NO_LEASE } from "../etcd/leases.js";
import { compare } from "../keys/compare.js";
import { BOUND_TO_NAME } from "../keys/edit.js";
import { isKubernetes, summary } from "../keys/kubernetes.js";
import { brief } from "../text/bytes.js";
import { keys, number } from "../text/units.js";
import { Question, ask, choice, field } from "../ui/dialog.js";
import {
  andMore,
  badge,
  code,
  details,
  div,
  facts,
  fill,
  h,
  messageOf,
  note,
  problem,
  table,
} from "../ui/dom.js";
import { apply, isSkipped, plan } from "./plan.js";

/** @import {Choices, Step} from "./plan.js" */

export const SHOWN_KEYS = 50;
export const TONES = { different: "warn", new: "good", unchanged: "", surplus: "bad" };
/** @type {Record<string, Choices["ended"]>} */
const ENDED = {
  "Grant their leases again": "renew",
  "Leave them out": "skip",
  "Write them without a lease": "drop",
};

/**
 * @typedef {object} Preview
 * @property {Child} content
 * @property {(progress: (text: string) => void, signal: AbortSignal) => Promise<string>} run
 * @property {Question} [question] Asked once before it runs.
 */

/**
 * Runs only a preview that is on the screen. After a failure the next click prepares a new one.
 * @param {import("../ui/dialog.js").Options} options @param {(signal: AbortSignal) => Promise<Preview>} prepare
 * @returns {Promise<{done: boolean, report: string}>} The report is empty if nothing was tried.
 */
export async function previewed(options, prepare) {
  const [content, progress, closed] = [div("stack"), h("div", { role: "status" }), new AbortController()];
  /** @type {Preview | undefined} */
  let preview;
  let report = "";
  const load = async () => {
    fill(content, note("Reading…"));
    preview = await prepare(closed.signal).catch((error) => void fill(content, problem(error)));
    if (preview) fill(content, preview.content);
  };
  const done = await ask(
    { ...options, wide: true, stoppable: true, ready: load() },
    [content, progress],
    async (signal) => {
      const shown = preview;
      if (!shown) {
        await load();
        throw new Question(
          preview ? "This is a new preview." : "Nothing was done.",
          preview ? options.verb : "Preview again",
        );
      }
      const { question } = shown;
      shown.question = undefined;
      if (question) throw question;
      preview = undefined;
      try {
        report = await shown.run((text) => fill(progress, text), signal);
      } catch (error) {
        throw new Question((report = messageOf(error)), "Preview again");
      } finally {
        fill(progress);
      }
    },
  );
  closed.abort();
  return { done, report };
}

/** The first rows of a list of `total` keys. @param {string[]} headings @param {Child[][]} rows @param {number} total */
export const sample = (headings, rows, total) => [
  div("sample", table(headings, rows, "No keys.")),
  andMore(total - rows.length),
];

/** @param {Step} step */
export function valueCell({ value, stored, state }) {
  if (state === "surplus") return code(summary(stored?.value ?? "", 60));
  if (state !== "different" || !stored) return code(summary(value, 60));
  if (stored.value === value) return note("Only the lease differs.");
  return details("Differences", () => compare(["Stored", stored.value], ["New", value]));
}

/** @param {Step[]} steps @param {Choices} choices */
function leaseRemarks(steps, choices) {
  const written = steps.filter((step) => step.state !== "unchanged" && !isSkipped(step, choices));
  const kept = written.filter(({ lease, ended }) => lease !== NO_LEASE && !ended).length;
  const permanent = written.filter(({ lease, ended, stored }) =>
    ended ? choices.ended === "drop" : lease === NO_LEASE && stored && stored.lease !== NO_LEASE,
  ).length;
  return [
    kept > 0 && note(`Keys that keep their lease, and expire with it: ${number(kept)}.`),
    permanent > 0 && div("banner", `${keys(permanent)} with a lease will become permanent.`),
  ];
}

/**
 * @param {Incoming[]} records @param {AbortSignal} signal
 * @param {{past: string, moved?: boolean, remark?: string}} words `past` is the verb of the report; `moved`: the keys get other names.
 * @returns {Promise<Preview>}
 */
export async function previewOfWrites(records, signal, { past, moved, remark }) {
  if (records.length === 0) throw new Error("There are no keys to write.");
  const steps = await plan(records, signal);
  const [different, added, unchanged] = Object.keys(TONES).map((name) =>
    steps.filter(({ state }) => state === name),
  );
  const ended = steps.filter((step) => step.ended);
  const replace = choice(`${keys(different.length)} stored with another value or lease`, [
    "Leave them as they are",
    "Replace them",
  ]);
  const renewable = ended.some(({ ttl = 0 }) => ttl > 0);
  const leases = choice(
    `${keys(ended.length)} whose lease does not exist`,
    Object.keys(ENDED).slice(renewable ? 0 : 1),
  );
  const choices = () => ({ replace: replace.selectedIndex === 1, ended: ENDED[leases.value] });
  const skipped = () => steps.filter((step) => isSkipped(step, choices())).length;
  const outlook = div("stack");
  const draw = () => {
    const rows = [...different, ...added, ...unchanged]
      .slice(0, SHOWN_KEYS)
      .map((step) => [
        code(brief(step.key)),
        [badge(step.state, TONES[step.state]), " ", isSkipped(step, choices()) && badge("left out")],
        valueCell(step),
      ]);
    fill(outlook, leaseRemarks(steps, choices()), sample(["Key", "Change", "Value"], rows, steps.length));
  };
  replace.onchange = leases.onchange = draw;
  draw();
  const content = [
    facts({
      New: number(added.length),
      Different: number(different.length),
      Unchanged: number(unchanged.length),
    }),
    remark && div("banner", remark),
    moved && steps.some(({ value }) => isKubernetes(value)) && div("banner", BOUND_TO_NAME),
    div("columns", different.length > 0 && field(replace), ended.length > 0 && field(leases)),
    outlook,
  ];
  return {
    content,
    async run(progress, signal) {
      replace.disabled = leases.disabled = true;
      const done = await apply(steps, choices(), progress, signal);
      return `${past} ${keys(done)}.${skipped() > 0 ? ` Left out ${keys(skipped())}.` : ""}`;
    },
  };
}
