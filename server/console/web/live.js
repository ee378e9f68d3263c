// Changes as they happen. A pause closes the watch; resuming continues at the next revision.
import { readableSpans } from "./etcd/rights.js";
import { repeat } from "./etcd/timing.js";
import { Watch } from "./etcd/watch.js";
import { isKubernetes, summary } from "./keys/kubernetes.js";
import { valueView } from "./keys/value.js";
import { unescaped } from "./text/bytes.js";
import { number } from "./text/units.js";
import { searchForm } from "./ui/dialog.js";
import { badge, button, code, details, div, fill, h, keyLink, note, problem } from "./ui/dom.js";

const KEPT_ROWS = 200;
const REDRAW_MS = 250;

/** @type {View} */
export function liveView(params, signal) {
  const prefix = params.get("prefix") ?? "";
  const form = searchForm("live", "Prefix", "Filter", "Only keys that start with…", prefix);
  const spans = readableSpans(unescaped(prefix));
  const body = spans.length > 0 ? feed(spans, signal) : problem("You may not read any key with this prefix.");
  return div("page stack", form, body);
}

/** @param {Span[]} spans @param {AbortSignal} signal */
function feed(spans, signal) {
  const [rows, state, gap, counter] = [div("card feed"), div(""), div(""), note()];
  /** @type {Change[]} */
  let waiting = [];
  let total = 0;
  const watch = new Watch(spans, 0, {
    changes(changes) {
      total += changes.length;
      waiting = waiting.concat(changes).slice(-KEPT_ROWS);
    },
    state: (text) => fill(state, badge(text, text === "Watching" ? "good" : "bad")),
    gap: () =>
      fill(
        gap,
        problem("Changes may be missing: the history was compacted while this page was not watching."),
      ),
  });
  const draw = () => {
    if (waiting.length === 0) return;
    const time = new Date().toTimeString().slice(0, 8);
    rows.prepend(
      ...waiting
        .splice(0)
        .reverse()
        .map((change) => rowOf(change, time)),
    );
    while (rows.childElementCount > KEPT_ROWS) rows.lastChild?.remove();
    fill(counter, `${number(total)} received`, total > KEPT_ROWS && `, the last ${KEPT_ROWS} shown`);
  };
  let running = new AbortController();
  const start = () => watch.run(AbortSignal.any([signal, (running = new AbortController()).signal]));
  const toggle = button("Pause", () => {
    const resume = running.signal.aborted;
    toggle.textContent = resume ? "Pause" : "Resume";
    if (resume) return start();
    running.abort();
    fill(state, badge("Paused", "warn"));
  });
  start();
  repeat(draw, REDRAW_MS, signal);
  return [div("row heading", div("row", h("h2", {}, "Changes"), state, counter), toggle), gap, rows];
}

/** @param {Change} change @param {string} time When it was received. */
function rowOf({ key, value, version, modified, deleted }, time) {
  const kind = deleted
    ? badge("deleted", "bad")
    : version === 1
      ? badge("created", "good")
      : badge("updated");
  const text = code(summary(value));
  return div(
    "",
    note(time),
    note(`rev ${number(modified)}`),
    kind,
    keyLink(key, deleted ? modified - 1 : 0),
    // An object is decoded when it is opened, so that a busy cluster is not asked for each event.
    isKubernetes(value) ? details(text, () => div("stack", valueView(value))) : text,
  );
}
