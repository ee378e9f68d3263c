// The open folder: its sizes, its history, and the actions that the user's rights allow.
import { FORBIDDEN_PREFIX, mayReadAll, mayWrite, mayWriteSome, readableSpans } from "../etcd/rights.js";
import { prefixSpan } from "../etcd/spans.js";
import { successive } from "../etcd/timing.js";
import { brief } from "../text/bytes.js";
import { button, div, fill, h, loading, problem, tabs } from "../ui/dom.js";
import { copyFolder, deleteFolder, exportFolder, importFolder } from "./actions.js";
import { deletions, history } from "./history.js";
import { mayRestore, restoreFolder } from "./restore.js";
import { sizes } from "./sizes.js";

/** @param {Bytes} prefix Empty for all keys. @param {Bytes} separator @param {Page} page @param {AbortSignal} signal */
export function folderDetail(prefix, separator, page, signal) {
  const title = h("h1", {}, prefix ? brief(prefix, 2000) : "All keys");
  if (readableSpans(prefix).length === 0) return [title, problem(FORBIDDEN_PREFIX)];
  const [selector, content] = [div("row ruled"), div("stack")];
  const shown = successive(signal);
  /** @type {Record<string, (until: AbortSignal) => Promise<Child>>} */
  const views = {
    Sizes: (until) => sizes(prefix, separator, page.revision, until, () => show("Sizes")),
    History: (until) => history(prefix, page, until),
    "Recently deleted": (until) => deletions(prefix, page, until),
  };
  /** @param {string} tab */
  const show = (tab) => {
    const until = shown();
    page.tab = tab;
    fill(
      content,
      loading(() => views[tab](until)),
    );
  };
  const select = (tab = "") => fill(selector, tabs(Object.keys(views), tab, show, "tabs"));
  select(page.tab || "Sizes");
  return [
    div(
      "row heading",
      title,
      div(
        "row",
        actionsOf(prefix, page, () => select("History")),
      ),
    ),
    !mayReadAll(prefix) && div("banner", "This shows only the keys that you may read."),
    selector,
    content,
  ];
}

/** @param {Bytes} prefix @param {Page} page @param {() => void} showHistory */
function actionsOf(prefix, page, showHistory) {
  const { revision } = page;
  /** @param {string} label @param {() => Promise<import("./actions.js").Result>} run */
  const action = (label, run, className = "") => {
    const click = async () => {
      const result = await run();
      if (result.report) page.changedFolder(result.prefix ?? prefix, result.report, result.done);
    };
    return button(label, click, className);
  };
  const whole = prefix !== "" && !revision && mayWrite(prefixSpan(prefix));
  return [
    mayRestore(prefix) &&
      (revision ? action("Restore", () => restoreFolder(prefix, revision)) : button("Restore…", showHistory)),
    button("Export", () => exportFolder(prefix, revision)),
    !revision && mayWriteSome(prefix) && action("Import", () => importFolder(prefix)),
    mayWriteSome() && action("Copy", () => copyFolder(prefix, revision, "Copy")),
    whole && action("Rename", () => copyFolder(prefix, 0, "Rename")),
    whole && action("Delete", () => deleteFolder(prefix), "danger"),
  ];
}
