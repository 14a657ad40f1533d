/* Views that keep themselves current, and say so when they are not.

   Everything that a page shows from the server goes through a `View`. The views poll. An event
   stream for each tab would use up the six connections that a browser opens to one host. */

import { ApiError } from "./api.js";
import { showFailure } from "./banner.js";
import { showFieldErrors } from "./forms.js";

const RETRY_MS = 2000;
/** A costly view rests at least this many times as long as its requests take. */
const REST_FACTOR = 10;

const openViews = new Set();

/** Refresh every view that is waiting for its next request. */
export function wakeViews() {
  for (const view of openViews) view.wake();
}

export class View {
  #container;
  #options;
  #parameters = null;
  /** Counts the requests, so that the reply to any but the latest is ignored. */
  #latestRequest = 0;
  #timer = null;
  /** Whether the container shows an answer for the current parameters. */
  #hasAnswer = false;
  #hasFailed = false;
  #lastDurationMs = 0;

  /**
   * @param container The element that shows the data, or null. It is marked unless it is current.
   * @param options.load Returns a promise of the data, given the parameters.
   * @param options.show Shows the data, given the data and the parameters.
   * @param options.answers By error code, functions that show an error which is a valid answer.
   * @param options.form The form at whose fields the server's objections are shown.
   * @param options.intervalMs The time between requests. Without it, the data is loaded once.
   * @param options.isCostly Whether to rest after a slow request.
   * @param options.runsWhileHidden Whether to keep updating while the tab is hidden.
   * @param options.keepsSelection Whether to pause while text is selected, as `show` would lose it.
   */
  constructor(container, options) {
    this.#container = container;
    this.#options = options;
  }

  /** Show the data for these parameters from now on. Resolves when the first request has ended. */
  open(parameters = null) {
    this.close();
    openViews.add(this);
    this.#parameters = parameters;
    this.#mark("Loading…");
    return this.#refresh();
  }

  /** Stop updating, and hide the data. */
  close() {
    this.#stop();
    this.#hasAnswer = false;
    this.#mark(null);
    this.#showObjections({});
  }

  /** Stop updating, and mark the data as out of date because its form has changed. */
  outdate(advice) {
    if (!openViews.has(this)) return;
    this.#stop();
    this.#mark(`The form has changed. ${advice}`);
  }

  wake() {
    if (this.#timer !== null) this.#refresh();
  }

  #stop() {
    openViews.delete(this);
    this.#latestRequest += 1;
    this.#cancelTimer();
    showFailure(this, null);
  }

  async #refresh() {
    this.#cancelTimer();
    this.#latestRequest += 1;
    const request = this.#latestRequest;
    const startedAt = performance.now();
    try {
      const showAnswer = await this.#load();
      if (request !== this.#latestRequest) return;
      if (this.#isPaused()) {
        this.#mark("Updates are paused while text is selected.");
      } else {
        this.#hasAnswer = true;
        this.#mark(null);
        showAnswer();
      }
      showFailure(this, null);
      if (this.#hasFailed) wakeViews(); // Whatever has recovered may have failed them too.
      this.#hasFailed = false;
      this.#schedule(this.#options.intervalMs, startedAt);
    } catch (error) {
      if (request === this.#latestRequest) this.#fail(error, startedAt);
    }
  }

  /** Request the data, and return a function that shows it. */
  async #load() {
    const { load, show, answers = {} } = this.#options;
    const parameters = this.#parameters;
    try {
      const data = await load(parameters);
      return () => show(data, parameters);
    } catch (error) {
      if (!Object.hasOwn(answers, error.code)) throw error;
      return () => answers[error.code](error, parameters);
    }
  }

  #fail(error, startedAt) {
    if (error instanceof ApiError && error.isRefusal) {
      this.close();
      if (!this.#showObjections(error.body?.fields ?? {})) showFailure(this, error);
      return;
    }
    this.#hasFailed = true;
    this.#mark(this.#hasAnswer ? "Out of date. Trying again…" : "Not loaded. Trying again…");
    showFailure(this, error);
    this.#schedule(RETRY_MS, startedAt);
  }

  #schedule(delayMs, startedAt) {
    if (!delayMs) return;
    // One slow request is no reason to rest. It may only have waited for the console to start up.
    const durationMs = performance.now() - startedAt;
    const costMs = Math.min(durationMs, this.#lastDurationMs);
    this.#lastDurationMs = durationMs;
    const restMs = this.#options.isCostly ? REST_FACTOR * costMs : 0;
    this.#timer = setTimeout(() => this.#onTimer(), Math.max(delayMs, restMs));
  }

  #onTimer() {
    if (this.#container?.isConnected === false) this.close();
    else if (!document.hidden || this.#options.runsWhileHidden) this.#refresh();
  }

  #isPaused() {
    if (!this.#options.keepsSelection || !this.#hasAnswer) return false;
    const selection = getSelection();
    return !selection.isCollapsed && selection.containsNode(this.#container, true);
  }

  #cancelTimer() {
    clearTimeout(this.#timer);
    this.#timer = null;
  }

  /** Label the container, and hide its content if that answers other parameters. */
  #mark(label) {
    if (!this.#container) return;
    this.#container.classList.toggle("unanswered", !this.#hasAnswer);
    if (label) this.#container.dataset.stale = label;
    else delete this.#container.dataset.stale;
  }

  #showObjections(fields) {
    return this.#options.form ? showFieldErrors(this.#options.form, fields) : false;
  }
}
