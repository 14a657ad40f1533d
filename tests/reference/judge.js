// Checks the bots' record against the default policy. It uses the bots' own account of when they
// were offline, and ignores the rules and connection states that seatwarden reports. Its deadlines
// count only as a promise to the player.
const BUFFER_MS = 3000;
// The longest turn takes 32 seconds, and a restart can add to that.
const HUNG_MS = 75_000;
// Disconnects this close to the end of a turn are not judged: on an overloaded machine their
// reports can miss the timing limits in the protocol reference.
const MARGIN_MS = 2000;

/** The situations that a run must include. */
const SITUATIONS = [
  'turns',
  'automatic_checks',
  'automatic_folds',
  'grace_after_closed',
  'grace_after_half_open',
  'grace_after_gateway_killed',
  'grace_expired',
  'acted_during_grace',
  'countdowns_on_reconnect',
  'hands_continued_after_restart',
];

/** The grace period that a player is owed if they are disconnected when this turn ends. */
export function graceMs({ to_call, contributed, pots, big_blind }) {
  if (!to_call || !contributed) return 0;
  return pots[0] < 5 * big_blind ? 15_000 : 25_000;
}

/** Return how often each situation occurred up to `now`, and the violations. */
export function judge(record, tableIds, now) {
  const counts = Object.fromEntries(SITUATIONS.map((name) => [name, 0]));
  const violations = [];
  for (const table_id of tableIds) {
    const report = (code, turn) => violations.push({ code, table_id, turn_id: turn?.turn_id });
    const entries = record.filter((entry) => entry.table_id === table_id);
    const turns = entries.filter(({ type }) => type === 'turn');
    if ((turns[0]?.at ?? now) - record[0].at > HUNG_MS) report('hung_table');
    for (const [index, turn] of turns.entries()) {
      const next = turns[index + 1];
      if ((next?.at ?? now) - turn.at > HUNG_MS) report('hung_table', turn);
      if (!turn.step.endsWith('.0') && next?.step === turn.step) {
        counts.hands_continued_after_restart++;
      }
      for (const code of checkTurn(turn, entries, counts)) report(code, turn);
    }
    for (const { seat, seats } of entries.filter(({ type }) => type === 'countdowns')) {
      const state = seats.find((countdown) => countdown.seat === seat)?.state;
      if (['disconnection_grace', 'returned'].includes(state)) counts.countdowns_on_reconnect++;
    }
  }
  return { counts, violations };
}

function* checkTurn(turn, entries, counts) {
  const own = entries.filter(({ turn_id }) => turn_id === turn.turn_id);
  const all = (type) => own.filter((entry) => entry.type === type);
  const end = turn.started + turn.turn_seconds * 1000;
  const presence = entries.findLast(
    ({ type, seat, at }) => ['online', 'offline'].includes(type) && seat === turn.seat && at <= end,
  );
  const owed = presence?.type === 'offline' && presence.at <= end - MARGIN_MS ? graceMs(turn) : 0;

  for (const { engine, seat, action, at } of all('decision')) {
    const expected = turn.legal.includes('check') ? 'check' : 'fold';
    if (engine !== turn.engine || seat !== turn.seat) yield 'misrouted_decision';
    if (action !== expected || at < end) yield 'illegal_action';
    if (owed && at < end + BUFFER_MS + owed) yield 'denied_grace';
  }

  const [closing, repeated] = all('action');
  if (!closing) return;
  const { action, by, at, shown } = closing;
  // An engine sends the decision that it applies before the action, on the same socket. So if the decision
  // is not in the record by now, it is missing rather than late.
  const clicks = entries.filter(({ type, step }) => type === 'sent' && step === turn.step);
  const requested = (by === 'player' ? clicks : all('decision')).some((it) => it.action === action);
  if (by === 'fallback') yield 'hung_table';
  else if (repeated || !requested || !turn.legal.includes(action)) yield 'illegal_action';
  if (by !== 'player' && at < shown) yield 'ended_before_countdown';
  const interrupted = entries.some((it) => it.type === 'restart' && turn.at < it.at && it.at < at);
  if (interrupted && by === 'decision') yield 'timeout_while_engine_down';

  counts.turns++;
  if (by === 'decision') counts[action === 'check' ? 'automatic_checks' : 'automatic_folds']++;
  if (owed && at > end + BUFFER_MS + (by === 'player' ? 0 : owed)) {
    counts[`grace_after_${presence.cause}`]++;
    counts[by === 'player' ? 'acted_during_grace' : 'grace_expired']++;
  }
}
