// The lists of "The record": the recovery queue, applied keys, refused writs and projections.

import { textOf } from './api.js';
import { durationText } from './attempts.js';
import { element } from './element.js';
import { stateText } from './facts.js';
import { time } from './time.js';
import { capital, fullStop, orderText, plain, statusWord } from './words.js';

/**
 * @typedef {{class?: string, target?: object, name?: string}} Order
 * @typedef {{nonce?: string, state?: string, attempt: number, since?: string, corrupt?: string}} OpState
 * @typedef {OpState & Order & {waits_for: string, indeterminate: boolean}} Queued
 * @typedef {OpState & {applied: boolean, status?: Order & {effect?: string}}} Spent
 * @typedef {{class?: string, target?: string}} Claim
 * @typedef {{position: number, at: string, reason?: string, detail?: string, caller?: string, claimed?: Claim, count?: number}} Refusal
 * @typedef {{name: string, purpose: string, state: string, position: number, lag_seconds?: number, percent?: number,
 *   last_error?: string}} Projection
 * @typedef {{problem?: Error, caught_up?: boolean, incomplete?: string[], next?: string}} Answer
 */

/**
 * @typedef {object} Ledger
 * @property {Answer & {ops?: Queued[]}} recovery
 * @property {Answer & {nonces?: Spent[]}} applied
 * @property {Answer & {refusals?: Refusal[], total?: number}} refused
 * @property {Answer & {projections?: Projection[], ledger_position?: number}} views
 */

const newestShown = 5;
const queuedShown = 20;
const coreViews = ['recoveryqueue', 'appliedkeys'];

/**
 * readLedger reads all four lists. One that fails, as it does while its view is being built, doesn't hide the others.
 * @param {(path: string) => Promise<object>} get
 * @returns {Promise<Ledger>}
 */
export async function readLedger(get) {
  const paths = ['/v1/recovery', `/v1/applied?limit=${newestShown}`, `/v1/refusals?total=true&limit=${newestShown}`,
    '/v1/projections'];
  const [recovery, applied, refused, views] = await Promise.all(paths.map(path => get(path).catch(problem => ({ problem }))));
  return { recovery, applied, refused, views };
}

/**
 * isMoving reports whether the lists may soon change without a new event.
 * @param {Ledger} ledger
 */
export const isMoving = ledger => Object.values(ledger).some(answer => answer.problem || answer.caught_up === false) ||
  Boolean(ledger.recovery.ops?.length || ledger.views.projections?.some(p => p.state !== 'current'));

/** @param {Ledger} ledger */
export function coreSections({ recovery, applied, views }) {
  const queued = recovery.ops ?? [];
  const building = (views.projections ?? []).filter(p => p.state === 'building').map(p => p.name);
  return [
    building.length > 0 && element('p', { class: 'note look', key: 'building' },
      'Some lists are being built from the record, and lack rows until that is done. “Projections” shows the progress.'),
    section('Recovery queue', recovery, {
      about: 'Operations in flight, oldest first. After a crash, writ continues with these.',
      rows: queued.slice(0, queuedShown).map(queuedRow),
      empty: 'Nothing is in flight.',
      rest: queued.length > queuedShown && 'writ recovery ls',
      total: queued.length,
      isBuilding: building.includes('recoveryqueue'),
    }),
    section('Applied keys', applied, {
      about: 'The newest orders that have run, or can’t run any more.',
      rows: applied.nonces?.map(spentRow),
      rest: applied.next && 'writ applied',
      isBuilding: building.includes('appliedkeys'),
    }),
  ];
}

/** @param {Ledger} ledger */
export const refusalSection = ({ refused, views }) => section('Refused writs', refused, {
  about: 'Newest first. A refused writ’s target is only its sender’s claim.',
  rows: refused.refusals?.map(refusalRow),
  rest: refused.next && 'writ refusals',
  total: refused.total,
  isBuilding: views.projections?.some(p => p.name === 'refusals' && p.state === 'building'),
});

/**
 * claimsSection lists the refused writs that named a guest's number.
 * @param {{newest?: Refusal[], more?: boolean, incomplete?: string}} refused
 * @param {number} vmid
 */
export const claimsSection = ({ newest = [], more, incomplete }, vmid) => newest.length > 0 &&
  section('Refused writs', { incomplete: incomplete ? [incomplete] : [] }, {
    about: 'Newest first. Their senders only claimed this number, so they may have meant another guest.',
    rows: newest.map(refusalRow),
    rest: more && `writ refusals --vmid ${vmid}`,
  });

/**
 * projectionSection lists the core views first, and folds the others away while they are current.
 * @param {Ledger} ledger
 */
export function projectionSection({ views }) {
  const all = views.projections ?? [];
  const core = coreViews.flatMap(name => all.filter(p => p.name === name));
  const others = all.filter(p => !core.includes(p));

  return section('Projections', views, {
    about: `Lists that are computed from the events. The record’s newest position is ${views.ledger_position ?? 'unknown'}.`,
    rows: [...core, ...others.filter(p => p.state !== 'current')].map(projectionRow),
    folded: others.filter(p => p.state === 'current').map(projectionRow),
  });
}

/**
 * doubtOf says why a list may be incomplete; empty if it is complete.
 * @param {Answer} answer
 */
function doubtOf({ problem, incomplete = [], caught_up: caughtUp }) {
  if (problem) return `This list can’t be read now. ${textOf(problem)}`;

  const behind = caughtUp === false ? ['This list is behind the record, so rows may be missing.'] : [];
  return [...incomplete.map(gap => fullStop(gap)), ...behind].join(' ');
}

/**
 * @param {string} title
 * @param {Answer} answer
 * @param {{about: string, rows?: Element[], folded?: Element[], empty?: string, rest?: string | false, total?: number,
 *   isBuilding?: boolean}} list rest is the command that shows more
 */
function section(title, answer, { about, rows = [], folded = [], empty = 'None yet.', rest, total, isBuilding }) {
  const doubt = doubtOf(answer);
  const more = total ? `Only ${rows.length} of ${total.toLocaleString('en')} are shown.` : 'There are more.';

  return element('section', { key: title, class: 'ledger' }, element('h2', {}, title),
    element('p', { class: 'under' }, about),
    doubt !== '' && (isBuilding ? element('p', {}, stateText('look', 'Not complete yet.')) : element('p', { class: 'note look' }, doubt)),
    rows.length > 0 ? element('ul', { key: 'rows' }, rows) : doubt === '' && element('p', {}, empty),
    folded.length > 0 && element('details', { key: 'folded' },
      element('summary', {}, `Show ${folded.length} more`), element('ul', {}, folded)),
    rest && element('p', { class: 'more under' }, `${more} For the rest, run `, element('code', {}, rest), '.'));
}

/** @param {{key: unknown, title: unknown, about: unknown, state: unknown, small: unknown}} parts */
const row = ({ key, title, about, state, small }) => element('li', { key },
  element('b', {}, title), element('div', {}, state), element('small', {}, about), element('small', {}, small));

/**
 * @param {string | undefined} nonce
 * @param {Order | undefined} order
 */
function opLink(nonce, order) {
  const text = order?.class ? orderText(order) : `Operation ${nonce?.slice(0, 8) ?? 'without an id'}`;
  return nonce ? element('a', { href: `#/op/${nonce}` }, text) : text;
}

/** @param {Queued} op */
function queuedState({ corrupt, indeterminate, state }) {
  if (corrupt) return stateText('harm', 'unreadable');
  return indeterminate ? stateText('look', 'outcome unknown') : stateText('quiet', state);
}

/** @param {Queued} op */
const queuedRow = op => row({
  key: op.nonce,
  title: opLink(op.nonce, op),
  about: op.corrupt ? fullStop(op.corrupt) : `Attempt ${op.attempt}. Waiting for ${plain(op.waits_for)}.`,
  state: queuedState(op),
  small: op.since && time(op.since),
});

/** @param {Spent} op */
function spentRow(op) {
  const isHarm = op.corrupt || op.state === 'failed';
  const effect = op.status?.effect;
  const word = (statusWord(op.status) ?? op.state) + (effect === 'unknown' || effect === 'partial' ? `, effect ${effect}` : '');
  return row({
    key: op.nonce,
    title: opLink(op.nonce, op.status),
    about: [element('code', {}, op.nonce?.slice(0, 8)), op.attempt > 1 && `, after ${op.attempt} attempts`],
    state: stateText(isHarm ? 'harm' : op.applied ? 'final' : 'quiet', op.corrupt ? 'unreadable' : word),
    small: op.since && time(op.since),
  });
}

/** @param {Refusal} refusal */
function refusalRow({ position, at, reason, detail, caller, claimed, count }) {
  const claim = [claimed?.class, claimed?.target].filter(Boolean).join(' of ');
  return row({
    key: position,
    title: count ? `${count.toLocaleString('en')} more` : claim || 'No readable target',
    about: count ? 'Only counted, without caller or target.' : [caller && `Sent by ${caller}. `, detail && fullStop(detail)],
    state: stateText('quiet', reason ?? 'counted'),
    small: time(at),
  });
}

/** @param {Projection} projection */
function projectionRow({ name, purpose, state, position, lag_seconds: lag = 0, percent, last_error: error }) {
  const colour = { current: 'safe', failing: 'harm' }[state] ?? 'look';
  return row({
    key: name,
    title: name,
    about: [`${capital(purpose)}.`, error && ` Last error: ${error}`],
    state: stateText(colour, percent === undefined ? state : `${state}, ${percent}%`),
    small: [`at ${position}`, lag > 0 && `, lag ${durationText(Math.round(lag * 1000))}`],
  });
}
