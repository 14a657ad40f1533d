// Checks what a backend passes in. The service would refuse the same values, but only later, and
// the turn would then wait for a fallback.
import { inspect, types } from 'node:util';
import * as z from 'zod';
import { ClientError } from './errors.js';

const DECIMAL = /^(?:\+?(?=\.?\d)(\d*)\.?(\d*)|-0(?:\.0*)?)(?:e([+-]?\d{1,4}))?$/i;
const MAX_LENGTH = 256;
const MAX_DIGITS = 38;
const MAX_PLACES = 256;
const AMOUNT = 'must be an integer from 0 to 2**53 - 1, or a decimal string such as "0.50"';
const TIME_SCALE = 'must be a number from 1 to 1000. It shortens times in tests, so omit it in production';
const TRACEPARENT = /^00-(?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f]{2}$/;

/**
 * An object with only these fields, so that a misspelt field is refused and not ignored. An optional field whose
 * value is in `blanks` counts as absent.
 */
function fields(required, optional = {}, blanks = [null]) {
  const dropBlank = (value) => (blanks.includes(value) ? undefined : value);
  const shape = { ...required };
  for (const [key, schema] of Object.entries(optional)) {
    shape[key] = z.preprocess(dropBlank, schema.optional()).optional();
  }
  return z.strictObject(shape);
}

/** Like `fields`, for an event. As in the service, an empty string also counts as absent. */
const payload = (required, optional) => fields(required, optional, [null, '']);

const text = (max) => z.string().regex(RegExp(`^\\P{Cs}{1,${max}}$`, 'u'), `must have 1 to ${max} characters`);
const id = text(MAX_LENGTH);
const card = text(8);
const flag = z.boolean();
const callback = z.custom((value) => typeof value === 'function', 'must be a function');
const positive = z.number().positive().lt(2 ** 31);
const seconds = z.number().positive().max(600, 'must be in seconds, and at most 600');
const time_bank_seconds = z.number().min(0).max(3600, 'must be in seconds, and at most 3600');
const amount = z.custom(isAmount, AMOUNT);

const table = { table_id: text(64).regex(/^[^/\p{Cc}]*$/u, 'must not contain "/" or control characters') };
const seat = { ...table, seat: z.int().min(0).max(10) };
const own = z.never('the engine sets it: use the option shadow of new Engine');
const fixed = z.never('the engine sets it');
const option = z.never('pass it in the options of startTurn');
const setByEngine = { shadow: own, batch_decision: own, batch_changes: fixed, if_uncovered: fixed, opened_us: fixed };
const turn = (kind, required, optional) =>
  payload(
    { ...seat, hand_id: id, turn_id: id, player_id: id, turn_seconds: seconds, ...required },
    { variant: id, street: id, step: option, policy: id, connected: flag, stack: amount, ...setByEngine, ...optional },
  ).extend({ kind, format: z.enum(['cash', 'tournament']) });
const isDistinct = (cards) => new Set(cards).size === cards.length;

export const TURN = z.discriminatedUnion('kind', [
  turn(
    z.literal('betting').optional(),
    { to_call: amount, contributed: amount, pots: z.array(amount).min(1), big_blind: amount },
    { time_bank_seconds, contributed_voluntarily: amount, protection_left: z.int().min(0).max(1e6) },
  )
    .refine(hasOneUnit, 'the amounts must be all integers or all decimal strings')
    .refine(coversContribution, 'contributed is above the sum of pots: include every bet in pots')
    .refine(({ stack }) => toExact(stack) !== 0n, 'a player with a stack of 0 has no decision to make'),
  turn(
    z.literal('discard'),
    { cards: z.array(card).min(2).max(5).refine(isDistinct, 'must be distinct') },
    { chosen: card },
  ).refine(({ cards, chosen }) => !chosen || cards.includes(chosen), 'chosen must be one of the cards'),
  turn(z.enum(['bring_in', 'draw']), {}, { time_bank_seconds }),
]);

const cardOrNone = z.preprocess((value) => (value === '' ? null : value), card.nullable());
const choice = payload({ ...seat, hand_id: id, card: cardOrNone }, { turn_id: id });

/** The events that each role may pass to `publish`. Turns and sessions have their own methods. */
export const EVENTS = {
  gateway: { 'card.chosen': choice },
  engine: {
    'card.chosen': choice,
    'turn.extended': payload({ ...seat, turn_id: id, seconds }, { hand_id: id }),
    'seat.vacated': fields({ ...seat, player_id: id }),
    'hand.ended': payload({ ...table, hand_id: id }, { players: z.array(id) }),
    'table.paused': fields(table),
    'table.resumed': fields(table),
    'table.closed': fields(table),
    'protection.reset': payload(table, { player_id: id }),
  },
};

const client = {
  name: z.string().regex(/^[\w.-]{1,64}$/),
  onEvent: callback,
  timeoutMs: positive,
  maxPending: z.int().min(1),
  userId: id,
  // Not copied, so that its getters can read a renewed certificate for each connection.
  socketOptions: z.custom((options) => z.object({}).safeParse(options).success, 'must be an object'),
  logger: z.custom((logger) => logger.warn && logger.error, 'must have the methods warn and error'),
};
const maxBytesPerSecond = z.custom((value) => typeof value === 'number' && value > 0, 'must be positive, or Infinity');
const timeScale = z.number(TIME_SCALE).min(1).max(1000);
const service = { policy: z.string(), timeScale };
/** The arguments and options of each constructor and method. */
const CALLS = {
  engine: fields({}, { ...client, findPaused: callback, shadow: flag, allowanceSeconds: z.number().min(0).max(7200) }),
  gateway: fields({}, { ...client, timeScale }),
  publish: fields({}, { time: z.date() }),
  query: fields(table, { timeoutMs: positive }),
  openTable: fields(table, { isNew: flag }),
  runTable: fields({ ...table, loop: callback }, { isNew: flag }),
  releaseTable: fields(table),
  startTurn: fields({}, { step: id, isLegal: callback, onDeadline: callback, traceparent: z.string().regex(TRACEPARENT) })
    .refine(({ step, isLegal }) => !step === !isLegal, 'pass step and isLegal together'),
  act: fields({ action: id }, { by: z.enum(['player', 'engine']), data: z.unknown(), card }),
  watch: fields({ player_id: id }, { maxBytesPerSecond }),
  limitFloods: fields({}, { maxBytesPerSecond }),
  join: fields(seat, { sole: flag }),
  leave: fields(table),
  // A long reason is shortened, because a refusal would leave the session open.
  close: payload({}, { reason: z.string().transform(shorten).pipe(id) }),
  startSeatwarden: fields({}, { ...service, command: z.string(), environment: z.looseObject({}) }),
  newService: fields({}, service),
};

export function refuse(name, problem) {
  throw new ClientError('invalid', `${name}: ${problem}`);
}

/** Return a checked copy of an object, without the fields that are undefined. */
export function check(name, value, schema) {
  const { data, error } = schema.safeParse(value);
  if (error) refuse(name, z.prettifyError(error));
  const present = Object.entries(data).filter(([, item]) => item !== undefined);
  return Object.fromEntries(present);
}

/** Check a call's arguments and options, and return them as one object. */
export function checkCall(name, named, options = {}) {
  // Spreading a number or a function would hide the mistake, so let the schema refuse it.
  if (typeof options !== 'object') return check(name, options, CALLS[name]);
  return check(name, { ...options, ...named }, CALLS[name]);
}

export function isId(value) {
  return id.safeParse(value).success;
}

/** Return a collection of table ids as a Set. */
export function checkTableIds(name, value) {
  if (!Array.isArray(value) && !types.isSet(value)) {
    refuse(name, `expected a Set or an array of table ids, not ${inspect(value, { depth: -1 })}`);
  }
  for (const item of value) {
    // A number or a database row would match no table, so a paused table would keep running.
    if (!isId(item)) refuse(name, `expected table ids, which are strings, not ${inspect(item)}`);
  }
  return new Set(value);
}

function shorten(value) {
  const characters = Array.from(value);
  return characters.slice(0, MAX_LENGTH).join('');
}

function isAmount(value) {
  // Refuse an integer that JavaScript may already have rounded, because the service could not detect that.
  if (typeof value !== 'string' && !Number.isSafeInteger(value)) return false;
  return toExact(value) !== undefined;
}

function hasOneUnit({ to_call, contributed, pots, big_blind, stack, contributed_voluntarily }) {
  const amounts = [to_call, contributed, ...pots, big_blind, stack, contributed_voluntarily];
  const units = amounts.filter(Boolean).map((value) => typeof value); // 0 is the same in either unit.
  return new Set(units).size < 2;
}

/** Return an amount as a multiple of the smallest unit, or undefined if the service would refuse it. */
export function toExact(value) {
  if (String(value).length > MAX_LENGTH) return undefined;
  const match = DECIMAL.exec(value);
  if (!match) return undefined;

  const [, whole = '', fraction = '', exponent = 0] = match;
  const digits = (whole + fraction).replace(/^0+/, '');
  const significant = digits.replace(/0+$/, '');
  if (!significant) return 0n;

  const trailingZeros = digits.length - significant.length;
  const shift = Number(exponent) - fraction.length + trailingZeros;
  if (significant.length + Math.max(0, shift) > MAX_DIGITS || shift < -MAX_PLACES) return undefined;
  return BigInt(significant) * 10n ** BigInt(MAX_PLACES + shift);
}

function coversContribution({ contributed, pots }) {
  const total = pots.reduce((sum, pot) => sum + toExact(pot), 0n);
  return toExact(contributed) <= total;
}
