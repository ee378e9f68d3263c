// Modal forms. A failed action leaves the form open.
import { button, catchFocus, div, fill, h, problem } from "./dom.js";

/** @param {string} name @param {Record<string, string | number | boolean>} [attributes] */
export const input = (name, attributes = {}) =>
  h("input", {
    "aria-label": name,
    spellcheck: "false",
    autocapitalize: "off",
    autocomplete: "off",
    ...attributes,
  });

/** @param {string} name @param {string[]} options @param {(option: string) => string} labelOf */
export const choice = (name, options, labelOf = String) =>
  h(
    "select",
    { "aria-label": name },
    options.map((value) => h("option", { value }, labelOf(value))),
  );

/** @param {HTMLElement} control */
export const field = (control, hint = "") =>
  h("label", {}, control.ariaLabel ?? "", control, hint && h("small", {}, hint));

/** Asks for a second answer, which no shortcut or double click gives. */
export class Question extends Error {
  /** @param {string} message @param {string} verb The button's new label. @param {Element} [subject] An edit in it withdraws the question. */
  constructor(message, verb, subject) {
    super(message);
    this.verb = verb;
    this.subject = subject;
  }
}

/**
 * @typedef {object} Options
 * @property {string} title
 * @property {string} verb
 * @property {boolean} [danger]
 * @property {boolean} [wide]
 * @property {boolean} [login] It hides the rest of the page, which may be another user's.
 * @property {boolean} [required] It cannot be cancelled.
 * @property {boolean} [editor] Escape and leaving the page ask before they discard input.
 * @property {Promise<void>} [ready] It cannot be submitted before this.
 * @property {boolean} [stoppable] Cancelling aborts a running action and stays open for its report.
 */

class Dialog {
  message = h("div", { class: "stack", tabindex: -1 });
  /** @type {Question | undefined} */
  question;
  /** @type {AbortController | undefined} */
  running;
  edited = false;

  /** @param {Options} options @param {Child} body @param {(signal: AbortSignal) => Promise<unknown>} action */
  constructor(options, body, action) {
    const { title, verb, danger, wide, login, required } = (this.options = options);
    this.submit = h("button", { class: danger ? "primary danger" : "primary" }, verb);
    this.submit.disabled = options.ready !== undefined;
    options.ready?.then(() => (this.submit.disabled = false));
    this.cancel = button("Cancel", () => this.leave());
    const buttons = div("row end", !required && this.cancel, this.submit);
    const form = h("form", { class: "stack" }, h("h2", {}, title), body, this.message, buttons);
    this.element = h("dialog", { class: wide ? "wide" : login ? "login" : "", "aria-label": title }, form);
    this.element.onkeydown = (event) => this.press(event);
    this.element.oncancel = (event) => {
      event.preventDefault();
      if (event.cancelable) this.escape();
    };
    this.submit.onclick = (event) => event.detail < 2;
    form.oninput = ({ target }) => {
      this.edited = Boolean(options.editor);
      const answered = !this.question || this.question.subject?.contains(/** @type {Node} */ (target));
      if (answered && !this.running) this.report();
    };
    form.onsubmit = (event) => {
      event.preventDefault();
      this.run(action);
    };
  }

  /** @returns {Promise<boolean>} */
  show() {
    const { element } = this;
    const shown = new AbortController();
    const unload = (/** @type {Event} */ event) => {
      if (this.edited || (this.running && this.options.stoppable)) event.preventDefault();
    };
    addEventListener("beforeunload", unload, { signal: shown.signal });
    const origin = document.activeElement?.closest("div");
    document.body.append(element);
    element.showModal();
    return new Promise((resolve) => {
      element.onclose = () => {
        // Browsers close a dialog at the second Escape, whatever its handlers say.
        if (!element.returnValue) {
          element.showModal();
          return this.escape();
        }
        shown.abort();
        this.running?.abort();
        element.remove();
        if (origin) catchFocus(origin);
        resolve(element.returnValue === "done");
      };
    });
  }

  /** @param {KeyboardEvent} event */
  press(event) {
    if (event.key !== "Enter") return;
    const shortcut = event.ctrlKey || event.metaKey;
    if (!shortcut && event.target instanceof HTMLTextAreaElement) return;
    const asks = this.question && (shortcut || !(event.target instanceof HTMLButtonElement));
    if (event.repeat || asks || shortcut) event.preventDefault();
    if (shortcut && !event.repeat && !asks) this.submit.click();
  }

  leave() {
    if (this.running && this.options.stoppable) this.running.abort(new Error("You stopped it."));
    else this.element.close("cancelled");
  }

  escape() {
    if (this.options.required) return;
    if (!this.edited) return this.leave();
    if (this.message.querySelector(".discard")) return;
    const keep = button("Keep editing", () => prompt.remove());
    const discard = button("Discard", () => this.leave(), "danger");
    const prompt = div("banner discard", "Discard your changes?", keep, discard);
    this.message.append(prompt);
    keep.focus();
    this.submit.scrollIntoView({ block: "nearest" });
  }

  /** @param {unknown} [failure] */
  report(failure) {
    this.question = failure instanceof Question ? failure : undefined;
    fill(this.message, failure !== undefined && problem(failure));
    this.submit.textContent = this.question?.verb ?? this.options.verb;
  }

  /** @param {(signal: AbortSignal) => Promise<unknown>} action */
  async run(action) {
    const { submit, cancel } = this;
    this.report();
    this.running = new AbortController();
    submit.disabled = true;
    // A request that was sent cannot be taken back.
    [submit.textContent, cancel.textContent] = ["Working…", this.options.stoppable ? "Stop" : "Stop waiting"];
    try {
      await action(this.running.signal);
      this.element.close("done");
    } catch (failure) {
      this.report(failure);
      // A disabled button loses the focus. Back on it, a second Enter would answer an unread question.
      if ([submit, document.body].some((each) => each === document.activeElement)) this.message.focus();
      submit.scrollIntoView({ block: "nearest" });
    }
    [this.running, submit.disabled, cancel.textContent] = [undefined, false, "Cancel"];
  }
}

/**
 * @param {Options} options @param {Child} body @param {(signal: AbortSignal) => Promise<unknown>} action
 * @returns {Promise<boolean>} Whether the action was done.
 */
export const ask = (options, body, action) => new Dialog(options, body, action).show();

/** Cancels the open dialogs that match `selector`, without asking. */
export function dismiss(selector = "dialog") {
  for (const element of document.querySelectorAll("dialog"))
    if (element.matches(selector)) element.close("cancelled");
}

/** Sets the page's parameter `name`, in lower case. @type {(...texts: string[]) => HTMLElement} */
export const searchForm = (page, name, verb, placeholder, value) => {
  const query = input(name, { type: "search", placeholder, value });
  const form = h("form", { class: "row search" }, query, h("button", {}, verb));
  form.onsubmit = (event) => {
    event.preventDefault();
    location.hash = `${page}?${new URLSearchParams({ [name.toLowerCase()]: query.value })}`;
  };
  return form;
};
