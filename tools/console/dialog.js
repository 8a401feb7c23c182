// The steps of every action: its options, a summary to confirm, and its outcome.
import { MortarError, messageOf } from "../js/src/errors.js";
import { button, make, notice } from "../../core/admin/page/dom.js";
import { capital, visible } from "../../core/admin/page/text.js";

/** @typedef {import("../../core/admin/page/dom.js").Content} Content */
/**
 * @typedef {object} Plan
 * @property {Content[]} summary
 * @property {string} verb
 * @property {() => Promise<HTMLElement>} run returns a notice of the outcome
 * @property {boolean} [isRepeatable] the broker recognizes a second run
 */

/** @param {string} text */
const sentenceCase = (text) => (/^wss?:/.test(text) ? text : capital(text));

/** @param {unknown} error */
export const reasonOf = (error) => `${sentenceCase(visible(messageOf(error))).replace(/\.$/, "")}${error instanceof MortarError ? ` (${error.name})` : ""}.`;

/** @type {(title: string, error: unknown) => HTMLElement} */
export const failure = (title, error) => notice("bad", title, reasonOf(error));

/** @type {(plan: Plan, error: unknown) => HTMLElement} */
function unknownOutcome({ isRepeatable }, error) {
  const advice = isRepeatable ? "Try again here, so that it can recognize the repetition. If you close this and start over, it may be done twice."
    : "Check the current state before you try again.";
  return notice("warn", "The outcome is unknown", `The cluster may or may not have done it. ${advice}`, reasonOf(error));
}

/**
 * @param {string} title
 * @param {Content[]} fields with none, it starts at the summary
 * @param {() => Promise<Plan>} review changes nothing
 * @param {() => void} onClosed called if the plan was run
 */
export function actionDialog(title, fields, review, onClosed = () => {}) {
  const body = make("div");
  const dialog = Object.assign(make("dialog", "", make("h2", "", title), body), { ariaLabel: title });
  const close = () => dialog.close();
  let isRunning = false;
  let wasRun = false;
  let mayBeDone = false;

  // The last button acts, so the focus starts at the first.
  /** @type {(content: Content[], ...buttons: HTMLButtonElement[]) => void} */
  function show(content, ...buttons) {
    body.replaceChildren(...content, make("div", "buttons", ...buttons));
    buttons[0]?.focus();
  }

  /** @param {Content} problem */
  function ask(problem) {
    if (fields.length === 0) return show([problem], button("Close", close));
    const form = make("form", "", ...fields, problem, make("div", "buttons", button("Cancel", close), make("button", "primary", "Review")));
    form.onsubmit = (event) => {
      event.preventDefault();
      summarize();
    };
    body.replaceChildren(form);
    /** @type {HTMLElement} */ (form.elements[0]).focus();
  }

  async function summarize() {
    show([make("p", "none", "Checking…")], button("Cancel", close));
    try {
      const plan = await review();
      const back = fields.length ? button("Back", () => ask("")) : button("Cancel", close);
      // The second click of a double click on Review must not confirm.
      const confirm = make("button", "danger", plan.verb);
      confirm.onclick = (event) => event.detail > 1 || !confirm.isConnected || run(plan);
      show(plan.summary, back, confirm);
    } catch (error) {
      ask(failure("This cannot be done", error));
    }
  }

  /** @param {Plan} plan */
  async function run(plan) {
    if (isRunning) return;
    isRunning = wasRun = true;
    show([make("p", "none", "Working… If the leader changes, this continues on the new one.")]);
    await plan.run().then((outcome) => show([outcome], button("Close", close)), (error) => showFailure(plan, error));
    isRunning = false;
  }

  // Only errors that prove it for every attempt may say that nothing was changed.
  /** @type {(plan: Plan, error: unknown) => void} */
  function showFailure(plan, error) {
    mayBeDone ||= !(error instanceof MortarError) || error.outcome === "unknown";
    if (mayBeDone) show([unknownOutcome(plan, error)], button("Close", close), ...(plan.isRepeatable ? [button("Try again", () => run(plan), "primary")] : []));
    else show([failure("Nothing was changed", error)], button("Close", close), ...(fields.length ? [button("Back", () => ask(""))] : []));
  }

  dialog.onclose = () => {
    // The outcome must be seen, and a browser lets Escape close any dialog.
    if (isRunning) return dialog.showModal();
    removeEventListener("hashchange", close);
    dialog.remove();
    if (wasRun) onClosed();
  };
  addEventListener("hashchange", close);
  document.body.append(dialog);
  dialog.showModal();
  if (fields.length) ask("");
  else summarize();
}
