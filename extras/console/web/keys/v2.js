// Keys of the v2 API, read only, as one more folder of the tree.
import { request } from "../etcd/gateway.js";
import { brief, encode, hexByte } from "../text/bytes.js";
import { duration, number, size } from "../text/units.js";
import { badge, div, facts, h, loading } from "../ui/dom.js";
import { valueView } from "./value.js";

const PAGE_ROWS = 100;

/** @param {Bytes} key @returns {Promise<Wire.V2Node>} */
async function read(key) {
  if (!key.startsWith("/") || key.split("/").includes(".."))
    throw new Error("This is not the name of a v2 key.");
  const path = key.replace(/[^\w/]/g, (byte) => `%${hexByte(byte)}`);
  return (await (await request(`v2/keys${path}?sorted=true`)).json()).node;
}

/** v2 sends a whole directory at once; only the rows are paged. @param {Wire.V2Node[]} nodes @returns {ReturnType<Lister>} */
async function pageOf(nodes = []) {
  const items = nodes.slice(0, PAGE_ROWS).map((node) => {
    const key = encode(node.key);
    const label = brief(key.slice(key.lastIndexOf("/") + 1));
    return node.dir ? folder(key, `${label}/`) : { key, label, v2: true };
  });
  return { items, next: nodes.length > PAGE_ROWS ? () => pageOf(nodes.slice(PAGE_ROWS)) : undefined };
}

/** @param {Bytes} key @param {string} label @returns {Item} */
const folder = (key, label) => ({ key, label, v2: true, list: async () => pageOf((await read(key)).nodes) });

/** The row for all v2 keys, unless v2 is empty, off, or closed to guests. */
export async function v2Root() {
  const root = await read("/").catch(() => undefined);
  return root?.nodes?.length ? folder("/", "v2 keys") : undefined;
}

/** @param {Bytes} key */
export function v2Detail(key) {
  const body = loading(async () => {
    const node = await read(key);
    const value = encode(node.value ?? "");
    return [
      facts({
        Size: size(value.length),
        Created: `index ${number(node.createdIndex)}`,
        Modified: `index ${number(node.modifiedIndex)}`,
        Lifetime: node.ttl ? `${duration(node.ttl)} left` : "unlimited",
      }),
      valueView(value),
    ];
  });
  return [div("row heading", h("h1", {}, brief(key)), badge("v2, read only")), body];
}
