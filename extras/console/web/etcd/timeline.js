// The times and authors of revisions, from the member's timeline. What the member does not know stays unknown.
import { escaped } from "../text/bytes.js";
import { number } from "../text/units.js";
import { Refusal, getJson } from "./gateway.js";

/** @param {Record<string, string>} query @returns {Promise<Wire.Timeline>} */
const ask = (query) => getJson(`timeline?${new URLSearchParams(query)}`);

/**
 * The known times of up to 500 revisions, in Unix milliseconds. History is useful without times, so this never fails.
 * @param {number[]} revisions @returns {Promise<Map<number, number>>}
 */
export async function timesOf(revisions) {
  if (revisions.length === 0) return new Map();
  const { times_ms: times } = await ask({ revisions: revisions.join() }).catch(() => ({ times_ms: [] }));
  return new Map(times.flatMap((time, at) => (time === null ? [] : [[revisions[at], time]])));
}

/** @param {number} revision */
export const timeOf = async (revision) => (await timesOf([revision])).get(revision);

/**
 * The known authors of up to 1,000 changes by revision, as "by NAME" or "lease ended". It never fails either.
 * @param {[revision: number, key: Bytes][]} changes @returns {Promise<Map<number, string>>}
 */
export async function authorsOf(changes) {
  if (changes.length === 0) return new Map();
  const body = JSON.stringify({ changes: changes.map(([revision, key]) => [revision, btoa(key)]) });
  /** @type {{authors: Wire.Author[]}} */
  const { authors } = await getJson("timeline/authors", body).catch(() => ({ authors: [] }));
  return new Map(authors.flatMap((author, at) => (author ? [[changes[at][0], describe(author)]] : [])));
}

/** @param {NonNullable<Wire.Author>} author */
const describe = (author) => (author === "lease_ended" ? "lease ended" : `by ${escaped(atob(author.user))}`);

/** The cluster's revision at a time in Unix milliseconds. @param {number} time */
export async function revisionAt(time) {
  const answer = await ask({ at: String(time) }).catch((error) => {
    if (!(error instanceof Refusal && error.status === 404)) throw error;
  });
  if (answer?.at?.revision) return answer.at.revision;
  if (answer && time > answer.now_ms) throw new Error("That time is in the future, by the member's clock.");
  const cause = answer?.at ? whyUnknown(answer.at) : "The proxy in front of it does not pass on /timeline.";
  throw new Error(
    `This member does not know the revision at that time. ${cause} Choose a change from the list.`,
  );
}

/** @param {Wire.RevisionAt} bounds */
function whyUnknown({ earliest, latest }) {
  if (!earliest)
    return "Its times begin later, after a compaction, its first startup or a jump of its clock.";
  if (!latest) return "It has not reached a quorum since then.";
  return `It was down or cut off, and knows only that it was from ${number(earliest)} to ${number(latest)}.`;
}
