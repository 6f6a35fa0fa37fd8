// Puts an order's status into words: its outcome, and who has ended it, when and why. Every view takes those words from here, so that
// all agree with one another and with the terminal.

import { isAnotherGuest, isUnprotected, obstaclesIn } from './phrases.js';
import { mayHaveRunText } from './restored.js';
import {
  askerText, capital, classOf, doneText, fullStop, guestObstacles, listText, namesIn, objectText, orderText, quotedReason, sentence,
  targetText, underOrderOf,
} from './words.js';

/**
 * @typedef {{at?: string, kind?: string, why?: string, differed?: boolean, recalled?: boolean}} Failure
 * @typedef {{
 *   class?: string, target?: any, name?: string, requested_by?: string, submitted_by?: string, approved_by?: string[],
 *   standing_order?: string, phase?: string, waits_for?: string, outcome?: string, effect?: string, why?: string, failure?: Failure,
 *   ended_at?: string, ended_by?: string, settled_by?: string[], may_have_run?: boolean, guest?: string, incomplete?: boolean,
 * }} Status
 * @typedef {{status?: Status} & Record<string, any>} Order an operation or a request, alone or in a list
 * @typedef {{class: string | undefined, target: any, name: string | undefined, params?: any, title?: string}} Subject
 * @typedef {{is: string, headline: string, word: string, sign: string, colour: string}} Outcome
 */

/**
 * @typedef {object} Details texts are empty if they don't apply
 * @property {string | undefined} at when the order ended
 * @property {string} by the caller that declined it, or kept its guest
 * @property {string} decision such as “bob declined it”
 * @property {string} quote that caller's reason, in quotation marks
 * @property {string} why in writ's own sentences
 * @property {string} attempt why an attempt had failed before the order ended in another way
 * @property {string} summary a sentence or two for a row
 * @property {string} requester
 * @property {string} submitter the caller that has submitted a signed file, unless that is its requester
 * @property {string} authority such as “approved by bob”
 * @property {string} settlers
 */

/** @typedef {Outcome & Details} Account */

/**
 * accountOf describes an order. Its other members only name what was ordered, and the tool or agent that asked for it.
 * @param {Order} order
 * @returns {Account}
 */
export function accountOf(order) {
  const status = statusOf(order);
  const { class: cls, target } = order.class ? order : status;
  const subject = { class: cls, target, name: order.name ?? status.name, params: order.params, title: order.title };

  const outcome = outcomeOf(status, subject);
  const by = status.ended_by ?? '';
  const decision = by && `${by} ${outcome.is === 'too-late' ? 'tried to keep' : status.outcome} it`;
  const quote = by && quotedReason(status.why);
  const why = whyOf(outcome.is, status, subject);
  const authority = authorityOf(status);

  const decided = decision && `${decision}${quote && `: ${quote}`}.`;
  const allowed = authority && status.outcome === 'succeeded' && `It was ${status.standing_order ? 'done ' : ''}${authority}.`;
  const hasEndedOtherwise = status.failure && status.phase === 'ended' && status.outcome !== 'failed';

  return {
    ...outcome, at: status.ended_at, by, decision, quote, why, authority,
    attempt: hasEndedOtherwise ? failureText(status.failure, subject) : '',
    summary: [decided, why].filter(Boolean).join(' ') || allowed || '',
    requester: askerText({ ...order, requested_by: status.requested_by }) ?? '',
    submitter: status.submitted_by === status.requested_by ? '' : status.submitted_by ?? '',
    settlers: listText(status.settled_by ?? []),
  };
}

/**
 * statusOf returns an order's status, unless that isn't about the order itself.
 * @param {Order} order
 * @returns {Status}
 */
function statusOf({ status, state, corrupt, why, ended_at: end, requested_by: requester }) {
  if (corrupt || !status) return { phase: 'running', waits_for: 'settlement', requested_by: requester };

  // A request expires a moment before its status ends. And after its end, another writ can use its nonce.
  const isOver = state === 'withdrawn' || state === 'expired';
  const goesOn = status.phase === 'waiting' || status.phase === 'running' || status.outcome === 'succeeded';
  if (!isOver || !goesOn) return status;
  return { phase: 'ended', ended_at: end, requested_by: requester, ...state === 'expired' ? { outcome: 'expired' } : { why } };
}

/** @type {Record<string, {word: string, news: string}>} These speak of the request: another one can still destroy the target. */
const ends = {
  declined: { word: 'Declined', news: 'the request was declined' },
  replaced: { word: 'Replaced', news: 'the request was replaced' },
  expired: { word: 'Expired', news: 'the request expired' },
  refused: { word: 'Refused', news: 'the request was refused' },
  canceled: { word: 'Canceled', news: 'the request was canceled' },
  vanished: { word: 'Vanished', news: 'it was already gone' },
  stranded: { word: 'Stranded', news: 'the request can’t run any more' },
  ended: { word: 'Ended', news: 'the request has ended' },
};

/** @type {Record<string, {word: string, sign: string, colour: string}>} The recycle bin has its own signs, because nothing is lost there. */
const recycling = {
  'guest-set-aside': { word: 'Recycle bin', sign: 'bin', colour: 'quiet' },
  'guest-keep': { word: 'Kept', sign: 'kept', colour: 'safe' },
};

/**
 * kindOf returns a status in one word. That is its outcome or phase, or else unknown, blocked or too-late.
 * @param {Status} status
 */
function kindOf({ phase = 'ended', outcome, effect, failure, ended_by: by, waits_for: need, may_have_run: mayHaveRun, incomplete }) {
  if (incomplete && phase === 'running') return 'unknown';
  if (mayHaveRun || need === 'settlement' || effect === 'unknown') return 'unknown';
  if (outcome === 'failed' && failure?.recalled) return 'ended';
  if (outcome === 'failed' && failure?.differed) return 'blocked';
  if (outcome === 'vanished' && by) return 'too-late';
  return outcome ?? phase;
}

/**
 * @param {Status} status
 * @param {Subject} subject
 * @returns {Outcome}
 */
function outcomeOf(status, subject) {
  const is = kindOf(status), about = classOf(subject);
  const what = sentence(objectText(subject)), how = doneText(subject), target = targetText(subject);
  const told = (/** @type {string} */ headline, /** @type {string} */ word, /** @type {string} */ sign, colour = 'quiet') =>
    ({ is, headline, word, sign, colour });

  switch (is) {
    case 'unknown':
      return told(subject.class ? `${what} may have been ${how}` : 'An operation may have run', 'Unknown', 'unknown', 'look');
    case 'blocked':
      return told(`${namesIn(status.failure?.why)?.found || sentence(target)} was spared`, 'Blocked', 'shield', 'safe');
    case 'kept':
      return told(`${sentence(target)} was kept`, 'Kept', 'kept', 'safe');
    case 'too-late':
      return told(`${status.ended_by} tried to keep ${target}, but it was gone`, 'Gone', 'withdrawn');
    case 'preparing': case 'waiting':
      return told(status.failure ? `${what} was not ${how} yet` : `${what} will be ${how}`, 'Waiting', 'running');
    case 'running':
      return told(`${what} is ${status.waits_for === 'launch' ? 'about to be' : 'being'} ${how}`, 'Running', 'running');
    case 'succeeded': {
      const done = told(`${what} was ${how}`, capital(about?.outcome ?? 'done'), 'done', about?.takes ? 'final' : 'quiet');
      return { ...done, ...recycling[subject.class ?? ''] };
    }
    case 'failed': {
      const extent = status.effect === 'none' ? `not ${how}` : status.effect === 'partial' ? `only partly ${how}` : `${how}, with errors`;
      return told(`${what} was ${extent}`, 'Failed', 'failed', 'harm');
    }
  }

  const { word, news } = ends[is] ?? ends.ended;
  return told(subject.class ? `${orderText(subject)}: ${news}` : 'A signed file was declined', word, 'withdrawn');
}

/**
 * whyOf says why an order has ended, or hasn't run. A person's reason is no part of that.
 * @param {string} is
 * @param {Status} status
 * @param {Subject} subject
 * @returns {string}
 */
function whyOf(is, status, subject) {
  if (status.may_have_run) return mayHaveRunText;
  if (status.ended_by || status.phase === 'running') return '';

  const unchanged = status.effect === 'none' && is === 'failed' ? ' Nothing was changed.' : '';
  if (status.settled_by) return `${listText(status.settled_by)} settled it.${unchanged}`;
  if (status.outcome === 'failed') return failureText({ ...status.failure, why: status.why }, subject) + unchanged;
  if (is === 'succeeded' && subject.class === 'guest-keep') return 'It has left the recycle bin.';
  return fullStop(status.why ?? '', subject.name);
}

/**
 * @param {Failure | undefined} failure
 * @param {Subject} subject
 * @returns {string}
 */
function failureText({ kind, why = '', differed } = {}, { name }) {
  const obstacles = kind === 'precondition' ? obstaclesIn(why) : [];

  if (differed && obstacles.some(isAnotherGuest)) {
    const { signed, found } = namesIn(why) ?? {};
    return `The request was for ${signed || `an earlier ${found || name || 'machine'}`}, which had this number before.`;
  }
  if (differed) return 'It had changed since people approved it. Nothing was done.';

  const known = obstacles.map(o => !isUnprotected(o) && guestObstacles.get(o.field)).find(Boolean);
  return known ? `It ${known.replace(/^is /, 'was ').replace(/^has /, 'had ')}.` : fullStop(why, name);
}

/** @param {Status} status */
function authorityOf({ approved_by: people, standing_order: standing }) {
  if (standing) return underOrderOf(people);
  return people ? `approved by ${listText(people)}` : '';
}
