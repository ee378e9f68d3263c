// The other members: which of them this one cannot reach, and the links to their consoles.
import { modeQuery } from "../access/address.js";
import { call, isRefusal, request } from "../etcd/gateway.js";
import { hexId } from "../text/units.js";
import { h } from "../ui/dom.js";

/** The members as last listed. They are needed most when this one no longer answers. @type {Wire.Member[]} */
let known = [];

/** A learner lists the members only in the v2 API, which does not tell learners from voters, and may be closed. */
async function listAtLearner() {
  /** @type {{members: {id: string, name: string, clientURLs: string[]}[]}} */
  const { members } = await request("v2/members").then(
    (response) => response.json(),
    () => ({ members: [] }),
  );
  return members.map(({ id, name, clientURLs }) => ({
    ID: String(BigInt(`0x${id}`)),
    name: name || undefined,
    clientURLs,
  }));
}

export async function listMembers() {
  try {
    known = (await call("cluster/member/list")).members;
  } catch (error) {
    if (!isRefusal(error, /not supported for learner/)) throw error;
    known = await listAtLearner();
  }
  return known;
}

/** A link to a page of the console at a client URL, in the mode of this one. @param {string} url */
export const consoleLink = (url, label = url, page = "cluster") =>
  /^https?:\/\//.test(url) ? h("a", { href: `${url}/console/${modeQuery()}#${page}` }, label) : label;

/** Links to the consoles of the other members. @param {string} ownId */
export function otherConsoles(ownId, page = "cluster") {
  const links = known.flatMap(({ ID, name, clientURLs: [url] = [] }) =>
    url && ID !== ownId ? [" ", consoleLink(url, name, page)] : [],
  );
  return links.length > 0 && [" ", h("span", {}, "Other members:", links)];
}

/**
 * The names of the members that have no connection to this one.
 * @param {Map<string, number>} peers From the metrics: for each member's hexadecimal ID, 1 if it is connected.
 */
export async function unreachablePeers(peers) {
  const unreachable = (await listMembers()).filter(({ ID }) => peers.get(hexId(ID)) === 0);
  return unreachable.map(({ ID, name }) => name ?? hexId(ID)).sort();
}
