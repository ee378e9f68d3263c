// The times of revisions, from the member's timeline. A time that the member does not know stays unknown.
import { Refusal, request, session } from "./gateway.js";

/** @param {Record<string, string>} query @returns {Promise<Wire.Timeline>} */
async function ask(query) {
  const headers = session.token ? { token: session.token } : undefined;
  return (await request(`timeline?${new URLSearchParams(query)}`, { headers })).json();
}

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

/** The cluster's revision at a time in Unix milliseconds. @param {number} time */
export async function revisionAt(time) {
  const answer = await ask({ at: String(time) }).catch((error) => {
    if (!(error instanceof Refusal && error.status === 404)) throw error;
  });
  if (!answer?.at?.revision)
    throw new Error("This member does not know the revision at that time. Choose a change from the list.");
  return answer.at.revision;
}
