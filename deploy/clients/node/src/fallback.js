// How long the client waits for a decision, and what it does if no decision comes.

/** The policy under which a turn runs if its own policy does not cover it. */
export const TIMER_ONLY = 'timer-only';

/** Each policy's allowance: the most time that it can add after the turn timer and time bank. */
export class Allowances {
  #defaultMs;
  #reply;

  constructor(defaultMs) {
    this.#defaultMs = defaultMs;
  }

  /** Whether the service has listed its policies. */
  get areKnown() {
    return this.#reply !== undefined;
  }

  /** Use the allowances that the reply to a query lists. */
  learn(reply) {
    this.#reply = reply;
  }

  /** Return a turn's allowance. */
  milliseconds(turn, { isRefused } = {}) {
    if (!this.areKnown) return this.#defaultMs;

    let allowance = this.#find(turn.policy || this.#reply.default_policy);
    // The reply may come from another worker than the turn's, so a policy that it does not list may still exist.
    // Such a turn gets the client's default allowance. Once the service has refused the turn, use the default
    // policy's allowance instead.
    if (!allowance && isRefused) allowance = this.#find(this.#reply.default_policy);

    if (!allowance) return this.#defaultMs;

    // Only the service knows under which of the two policies the turn runs.
    const possible = [allowance, this.#find(TIMER_ONLY) ?? allowance];
    return 1000 * Math.max(...possible.map((each) => each.seconds + each.turn_time_factor * turn.turn_seconds));
  }

  #find(policy) {
    return this.#reply.allowances?.find((allowance) => allowance.policy === policy);
  }
}

/** Return the outcome of a turn that the service has not decided. */
export function fallbackOutcome(turn, choices, reason) {
  const outcome = { by: 'fallback', reason };
  switch (turn.kind) {
    case 'discard':
      return { ...outcome, action: 'discard', card: choices.cardToDiscard(turn) };
    case 'bring_in':
      return { ...outcome, action: 'post' };
    case 'draw':
      return { ...outcome, action: 'stand_pat' };
    default:
      return { ...outcome, action: Number(turn.to_call) === 0 ? 'check' : 'fold' };
  }
}
