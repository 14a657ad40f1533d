// How long the client allows for a decision, and what it does if none comes.

/** The most that each policy can add after a turn and its time bank. */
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

  /** Use the policies that the reply to a query lists. */
  learn(reply) {
    this.#reply = reply;
  }

  /** Return a turn's allowance. */
  milliseconds(turn, { isRefused } = {}) {
    if (!this.areKnown) return this.#defaultMs;

    let allowance = this.#find(turn.policy || this.#reply.default_policy);
    // Until the turn is refused, its worker may have a policy that the probed one lacks.
    if (!allowance && isRefused) allowance = this.#find(this.#reply.default_policy);

    if (!allowance) return this.#defaultMs;
    return (allowance.seconds + allowance.turn_time_factor * turn.turn_seconds) * 1000;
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
