// The open folder: its sizes, its deleted keys, and the actions that the user's rights allow.
import { mayWrite, mayWriteSome, readableSpans } from "../etcd/rights.js";
import { prefixSpan } from "../etcd/spans.js";
import { successive } from "../etcd/timing.js";
import { brief } from "../text/bytes.js";
import { button, div, fill, h, loading, tabs } from "../ui/dom.js";
import { copyFolder, deleteFolder, exportFolder, importFolder, restoreKeys } from "./actions.js";
import { deleted } from "./deleted.js";
import { sizes } from "./sizes.js";

/** @param {Bytes} prefix Empty for all keys. @param {Bytes} separator @param {Page} page @param {AbortSignal} signal */
export function folderDetail(prefix, separator, page, signal) {
  const { revision } = page;
  const content = div("stack");
  const shown = successive(signal);
  /** @param {string} tab */
  const show = (tab) => {
    const until = shown();
    fill(
      content,
      loading(() =>
        tab === "Sizes" ? sizes(prefix, separator, revision, until) : deleted(prefix, page, until),
      ),
    );
  };
  return [
    div(
      "row heading",
      h("h1", {}, prefix ? brief(prefix, 2000) : "All keys"),
      div("row", actionsOf(prefix, page)),
    ),
    div("row ruled", tabs(revision ? ["Sizes"] : ["Sizes", "Recently deleted"], "Sizes", show, "tabs")),
    content,
  ];
}

/** @param {Bytes} prefix @param {Page} page */
function actionsOf(prefix, page) {
  const { revision } = page;
  /** @param {string} label @param {() => Promise<import("./actions.js").Result>} run */
  const action = (label, run, className = "") => {
    const click = async () => {
      const result = await run();
      if (result.report) page.changedFolder(result.prefix ?? prefix, result.report, result.done);
    };
    return button(label, click, className);
  };
  const spans = readableSpans(prefix);
  const whole = prefix !== "" && !revision && mayWrite(prefixSpan(prefix));
  return [
    spans.length > 0 && button("Export", () => exportFolder(prefix, revision)),
    mayWriteSome(prefix) &&
      (revision
        ? action("Restore", () => restoreKeys(spans, revision))
        : action("Import", () => importFolder(prefix))),
    spans.length > 0 && mayWriteSome() && action("Copy", () => copyFolder(prefix, revision, "Copy")),
    whole && action("Rename", () => copyFolder(prefix, 0, "Rename")),
    whole && action("Delete", () => deleteFolder(prefix), "danger"),
  ];
}
