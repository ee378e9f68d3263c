// Which members this one cannot reach.
import { call } from "../etcd/gateway.js";
import { hexId } from "../text/units.js";
import { scrape } from "./metrics.js";

/** The names of the members that have no connection to this one. */
export async function unreachablePeers() {
  const { peers } = await scrape();
  const lost = [...peers.keys()].filter((id) => !peers.get(id));
  if (lost.length === 0) return [];
  const { members } = await call("cluster/member/list");
  return members.filter(({ ID }) => lost.includes(hexId(ID))).map(({ ID, name }) => name ?? hexId(ID));
}
