// The versions of a key, newest first. Each is found by reading just before the revision of its successor.
import { isRefusal } from "../etcd/gateway.js";
import { get } from "../etcd/kv.js";
import { mayWrite } from "../etcd/rights.js";
import { keySpan } from "../etcd/spans.js";
import { number } from "../text/units.js";
import { button, div, heading, loading, note } from "../ui/dom.js";
import { compare } from "./compare.js";
import { restore } from "./edit.js";

const PAGE_VERSIONS = 5;

/** @param {Entry} entry */
async function predecessor({ key, version, modified }) {
  try {
    return version > 1 ? await get(key, modified - 1) : undefined;
  } catch (error) {
    if (isRefusal(error, /compacted/)) return undefined;
    throw error;
  }
}

/** @param {Entry} entry @param {Page} page @returns {HTMLElement} */
export function historyOf(entry, page, latest = entry, left = PAGE_VERSIONS) {
  return loading(async () => {
    const older = await predecessor(entry);
    const before = older ? `Revision ${number(older.modified)}` : entry.version > 1 ? "Compacted" : "No key";
    const version = versionHeading(entry, page, latest);
    const diff = compare([before, older?.value ?? ""], [`Revision ${number(entry.modified)}`, entry.value]);
    if (!older) return [version, diff, entry.version > 1 && note("Older versions were compacted.")];
    const more = div(
      "",
      button("Older versions", () => more.replaceWith(historyOf(older, page, latest))),
    );
    return [version, diff, left > 1 ? historyOf(older, page, latest, left - 1) : more];
  });
}

/** @param {Entry} entry @param {Page} page @param {Entry} latest */
function versionHeading(entry, page, latest) {
  return heading(
    `Version ${number(entry.version)}`,
    button(`Tree at ${number(entry.modified)}`, () => page.travel(entry.modified)),
    mayWrite(keySpan(entry.key)) &&
      button(`Restore version ${number(entry.version)}`, async () =>
        page.changed(await restore(entry, latest)),
      ),
  );
}
