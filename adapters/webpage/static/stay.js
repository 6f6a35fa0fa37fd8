// A guest's stay in the recycle bin, as GET /v1/bin lists it.

import { get, insisting, textOf } from './api.js';
import { comingGuests } from './coming.js';
import { askFirst } from './confirm.js';
import { element, icon } from './element.js';
import { awaitMarks, callEach } from './keepmany.js';
import { addFateOfRow, followResults, isOutdated, isSafe, progressText, resultLines, summaryText } from './keepresult.js';
import { reachOfNo } from './lateno.js';
import { fromBase64 } from './order/bytes.js';
import { readOrder } from './order/document.js';
import { resultNote, tellEverywhere } from './result.js';
import { inPlace } from './taps.js';
import { momentText, time } from './time.js';
import {
  guestState, guestWhy, holdText, isOpen, lacksApproval, listText, noReason, orderText, quotedReason, runsAt, targetText,
} from './words.js';

/**
 * @typedef {import('./api.js').Failure} Failure
 * @typedef {import('./keepresult.js').Result} Result
 */

/**
 * missingText counts the approvals without which the guest isn't destroyed on its day.
 * @param {{status?: object, signed: number, needed: number}} request
 */
export function missingText({ status, signed, needed }) {
  const n = Math.max(needed - signed, 1); // enough people can have signed with keys that don't suffice
  return lacksApproval({ status }) ? `${n}\u00a0approval${n === 1 ? '' : 's'} missing` : '';
}

// isLeaving reports whether the guest is being kept or destroyed.
export const isLeaving = g => ['leaving', 'destroying', 'gone'].includes(guestState(g));

// takesKeep reports whether a keep can still do something. During a destroy, it at least bars further attempts.
const takesKeep = g => !isLeaving(g) || guestState(g) === 'destroying';

// isMoving reports whether the guest's state is about to change without people.
export const isMoving = g => isLeaving(g) || guestState(g) === 'entering';

/**
 * readBin reads the recycle bin. A guest gets the member `hurry` if an open request would destroy it before its day.
 * @param {{get: (path: string) => Promise<any>}} context
 */
export async function readBin({ get }) {
  const [bin, hurries] = await Promise.all([get('/v1/bin'), readHurries(get)]);
  for (const g of bin.guests) g.hurry = hurryOf(g, hurries);
  return bin;
}

/**
 * readHurries returns the open requests that “Destroy now” has made.
 * @param {(path: string) => Promise<any>} get
 */
export async function readHurries(get) {
  const all = [];
  let next = '';
  do {
    const page = await get(`/v1/requests?state=open&at_once=true&limit=200${next && `&cursor=${encodeURIComponent(next)}`}`);
    all.push(...page.requests);
    next = page.next;
  } while (next);
  return all.filter(r => isOpen(r) && !r.status?.blocked);
}

// hurryOf returns the request that is closest to destroying a guest at once. An approved one is the guest's own order by then.
export const hurryOf = (g, hurries) => hurries
  .filter(r => r.nonce !== g.nonce && r.target.guest.vmid === g.target.guest.vmid && !isLeaving(g))
  .sort((a, b) => (a.needed - a.approvals.length) - (b.needed - b.approvals.length))[0];

// hurryText says how far such a request is from running.
export const hurryText = r => missingText({ ...r, signed: r.approvals.length }) || 'It is approved';

// mayWithdraw reports whether the reader may end a request, and with that keep its guest.
export const mayWithdraw = (request, session) => session.scopes.includes('void') ||
  (session.scopes.includes('request') && [request.asked_by, request.requested_by, removerOf(request)].includes(session.name));

// removerOf returns the person whose login or token on the host has removed a guest under a standing order.
const removerOf = ({ standing, asked_by: client }) => standing && client.includes('@') && client.split('@')[0];

const night = 12 * 3_600_000; // ms
const removedAt = g => Date.parse(g.since ?? g.wait.at);

// removerText names who removed a guest. People who share an account, such as root on the service's machine, go by their own names.
const removerText = ({ asked_by: caller, removed_by: remover = caller, requested_by: person }) =>
  remover === caller && caller.endsWith(' (local)') ? person : remover;

// burstsOf groups the guests that one caller has removed within a night, the newest group first. It leaves single guests out.
export function burstsOf(guests) {
  const bursts = [];
  for (const g of [...guests].sort((a, b) => removedAt(b) - removedAt(a))) {
    const by = removerText(g), at = removedAt(g);
    let burst = bursts.find(b => b.by === by && b.until - at <= night);
    if (!burst) bursts.push(burst = { by, until: at, guests: [] });
    burst.since = at;
    burst.guests.unshift(g); // the next to be destroyed is kept first
  }
  return bursts.filter(b => b.guests.length > 1);
}

// restOf lists what a burst's caller has removed since it began, and the caller's other destroys that can still run.
function restOf({ by, since }, { guests, coming }, session) {
  const arrived = guests.filter(g => takesKeep(g) && removedAt(g) >= since);
  return [...arrived, ...comingGuests(coming)].filter(g => removerText(g) === by && mayWithdraw(g, session));
}

// besides returns the guests whose numbers aren't among some known ones, each once. A keep goes by the number.
function besides(known, guests) {
  const seen = new Set(known.map(g => g.target.guest.vmid));
  return guests.filter(g => !seen.has(g.target.guest.vmid) && seen.add(g.target.guest.vmid));
}

// keeper makes the buttons with which a view keeps guests. `draw` shows the view.
export function keeper({ session, signal, look }, draw) {
  const keeping = new Set(), recorded = new Set(); // the nonces of guests
  const progress = new Map(); // a text for each tap whose keeps are going on
  const actedOn = new Map(); // the newest result, by the nonce of its guest
  const tappedBursts = new Set();
  let results = []; // of the taps that are over
  let rows = [], bursts = []; // as they were last drawn
  let following = new AbortController();
  signal.addEventListener('abort', () => following.abort());

  function show(now) {
    results = now;
    following.abort();
    if (signal.aborted) return;

    following = new AbortController();
    followResults(results, following.signal, draw);
    draw();
  }

  // keepOne ends the guest's wait, whichever order it has by now. Repeating that is safe.
  async function keepOne(g, post) {
    try {
      const { type, vmid } = g.target.guest;
      return { g, kept: await post(`/v1/bin/${type}/${vmid}/keep`, { reason: noReason, order: g.nonce }) };
    } catch (thrown) {
      const problem = /** @type {Failure} */ (thrown);
      const undecided = problem.status === 0 || (problem.status >= 500 && !problem.halted && !problem.damaged);
      const again = undecided ? 'Keep it again, because it may still be destroyed. ' : '';
      return { g, failure: `${again}${targetText(g)}: ${textOf(problem, g.name)}`, isUndecided: undecided, isGone: problem.status === 412 };
    }
  }

  // keepLater keeps the guests that the view's list lacked. That list may be seconds old, and the reader may have left the view.
  async function keepLater(burst, earlier, post) {
    const bin = await get('/v1/bin').catch(problem => ({ problem }));
    const unchecked = `Keep all couldn’t check whether ${burst.by} has removed more guests.`;
    if (bin.problem) return [{ failure: `${unchecked} ${textOf(bin.problem)}` }];

    // The keep of a guest that is gone hasn't reached the next one with its number.
    const reached = earlier.filter(r => !r.isGone).map(r => r.g);
    const untried = restOf(burst, bin, session).filter(g => !earlier.some(r => r.g.nonce === g.nonce));
    const later = await callEach(besides(reached, untried), g => keepOne(g, post));
    return [...later.map(result => ({ ...result, isLater: true })), ...bin.coming?.unknown ? [{ failure: unchecked }] : []];
  }

  // keep first puts every keep on record. Neither a failure nor leaving the view stops that: the other guests would be destroyed.
  // A burst that is given can still grow.
  async function keep(guests, burst) {
    guests = guests.filter(g => !keeping.has(g.nonce));
    if (guests.length === 0) return;

    const say = text => {
      progress.set(guests, text);
      if (!signal.aborted) draw();
    };
    for (const g of guests) {
      keeping.add(g.nonce);
      actedOn.set(g.nonce, { g });
    }
    if (burst) tellEverywhere('');
    show(results.filter(r => !r.kept && (r.g ? !keeping.has(r.g.nonce) : !burst))); // other guests' failures still count
    say(`Keeping ${guests.length === 1 ? targetText(guests[0]) : `${guests.length} guests`}…`);

    const post = insisting(say);
    /** @type {Result[]} */
    const own = await callEach(guests, g => keepOne(g, post));
    if (burst) own.push(.../** @type {Result[]} */ (await keepLater(burst, own, post)));
    for (const result of own.filter(r => r.g)) actedOn.set(result.g.nonce, result);
    for (const { kept } of own.filter(isSafe)) recorded.add(/** @type {{nonce: string}} */ (kept).nonce);
    await callEach(own.filter(r => r.g), addFateOfRow);

    await awaitMarks(own.flatMap(r => r.kept ?? []), signal, (done, total) => say(progressText(own, done, total)));
    const failed = own.filter(r => !r.kept);
    if (signal.aborted && failed.length > 0) tellEverywhere(`Your keep isn’t complete. ${summaryText(failed)}`);
    if (signal.aborted) return;

    // The result of a success appears together with the list that it has changed. A failure doesn't wait for that.
    const looked = look().catch(() => {}); // the view follows the record, and tries again
    if (failed.length === 0) await looked;

    progress.delete(guests);
    for (const g of guests) keeping.delete(g.nonce);
    show([...results, ...own]);
  }

  // burstButton offers to keep all guests of a burst. A caller's newest burst also stands for the rest of that caller's destroys.
  function burstButton(burst, isNewest, bin) {
    const { key, by, since, guests, hasLeft } = burst;
    const others = isNewest ? besides(guests, restOf(burst, bin, session)) : [];
    const all = [...guests, ...others], busy = all.every(g => keeping.has(g.nonce));
    const othersText = others.length > 2 ? `${others.length} more` : listText(others.map(targetText));
    const onclick = () => {
      tappedBursts.add(key);
      keep(all, isNewest ? burst : undefined);
    };

    return element('div', { key },
      element('p', {}, element('b', {}, `${by} removed ${guests.length} guests`),
        element('small', {}, others.length > 0 ? `and asked to destroy ${othersText}` : ['the first ', time(since, 'within')])),
      element('button', {
        type: 'button', class: 'keep', disabled: busy || hasLeft, 'aria-label': !hasLeft && `Keep all ${all.length} that ${by} removed`, onclick,
      }, icon('kept'), busy ? 'Keeping…' : hasLeft ? `${guests.filter(isKept).length} kept` : `Keep all ${all.length}`));
  }

  // isKept reports whether the reader has kept a row's own guest.
  const isKept = ({ nonce }) => actedOn.has(nonce) && isSafe(actedOn.get(nonce)) && !actedOn.get(nonce).fateOfRow;

  return {
    isKept,
    // button stays in a row after its keep, so that the row keeps its height.
    button(g) {
      const isOver = g.hasLeft || !takesKeep(g), busy = keeping.has(g.nonce);
      return (!isOver || g.key && actedOn.has(g.nonce)) && mayWithdraw(g, session) &&
        element('button', {
          type: 'button', class: 'keep', disabled: busy || isOver, 'aria-label': !isOver && `Keep it: ${targetText(g)}`, onclick: () => keep([g]),
        }, icon('kept'), isOver && isKept(g) ? 'Kept' : busy ? 'Keeping…' : isOver ? 'Not kept' : 'Keep it');
    },
    // rows returns the rows of a list. Those that the reader has acted on stay in their place, unless their guest is removed again.
    rows(guests) {
      const waiting = guests.filter(takesKeep), stays = g => actedOn.has(g.nonce) && !isOutdated(actedOn.get(g.nonce), waiting);
      rows = inPlace(rows, guests.map(g => ({ ...g, key: g.nonce })), stays);
      return rows;
    },
    // updated returns a guest of a list that may be older than its keep.
    updated: g => recorded.has(g.nonce) && !isLeaving(g) ? { ...g, status: { phase: 'ended', guest: 'leaving' }, hurry: undefined, why: '' } : g,
    // bursts has a button for each group of guests that were removed together.
    bursts(guests, coming) {
      const removed = [...guests.filter(takesKeep), ...comingGuests(coming).filter(g => g.stage === 'queued')];
      const keyOf = b => bursts.find(old => old.by === b.by && Math.abs(old.until - b.until) <= night)?.key ?? `burst ${b.guests[0].nonce}`;
      const now = burstsOf(removed.filter(g => mayWithdraw(g, session))).map(b => ({ ...b, key: keyOf(b) }));
      const isNewest = burst => now.find(b => b.by === burst.by) === burst;
      bursts = inPlace(bursts, now, b => tappedBursts.has(b.key));
      return element('div', { class: 'bursts', key: 'bursts' }, bursts.map(b => burstButton(b, isNewest(b), { guests, coming })));
    },
    // said shows the result for the guests, unless they are in the recycle bin again.
    said(guests) {
      const waiting = guests.filter(takesKeep);
      results = results.filter(result => !isOutdated(result, waiting));
      const text = [...progress.values(), summaryText(results)].filter(Boolean).join(' ');
      return resultNote(text, progress.size === 0 && (() => show([])), resultLines(results));
    },
  };
}

/**
 * repeatedReason marks the reason of an earlier request, so that no one reads it as the new requester's words.
 * @param {string} earlier
 * @returns {string} at most 1,024 bytes
 */
export function repeatedReason(earlier) {
  const again = 'Requested again: ', most = 1024, encoder = new TextEncoder();
  const reason = earlier.startsWith(again) ? earlier : again + earlier;
  if (encoder.encode(reason).length <= most) return reason;

  const { read } = encoder.encodeInto(reason, new Uint8Array(most - encoder.encode('…').length));
  return `${reason.slice(0, read)}…`;
}

// againOf returns the body of a new request in place of a stranded one. Outside the recycle bin, it waits as long as that one did.
export function againOf(request, order) {
  const { class: cls, target, params, set_aside } = order;
  const reason = repeatedReason(order.reason);
  /** @type {{intent: object, reason: string, in?: string, set_aside?: string}} */
  const body = { intent: { class: cls, target: target.guest ? { guest: target.guest } : target, params }, reason };
  if (!set_aside) body.in = `${Math.ceil((Date.parse(request.not_before) - Date.parse(request.made_at)) / 1000)}s`;
  else if (request.set_aside_at) body.set_aside = set_aside; // the guest may have left meanwhile
  return body;
}

// requester makes the buttons with which a view requests stranded guests again. It then shows the request, which people sign.
export function requester({ get, post, go, session, signal }, draw) {
  let busy = false, said = '';

  async function request(g) {
    if (busy) return;
    const question = `Repeat the request for ${targetText(g)}?`;
    if (!await askFirst({ question, more: 'The new request quotes the earlier reason, and needs new approvals.' }, signal)) return;

    [busy, said] = [true, ''];
    draw();
    try {
      const stranded = await get(`/v1/requests/${g.nonce}`);
      if (guestState(stranded) !== 'stranded') throw new Error('It is no longer stranded.');
      const made = await post('/v1/requests', againOf(stranded, readOrder(fromBase64(stranded.document))));
      go(`#/request/${made.nonce}`);
      return;
    } catch (thrown) {
      const problem = /** @type {Failure} */ (thrown);
      if (signal.aborted) return;
      said = `${targetText(g)}: ${textOf(problem, g.name)}`;
      if (problem.status === 0 || problem.status >= 500) said = `Check the open requests before you ask again. ${said}`;
    }
    busy = false;
    draw();
  }

  return {
    button: g => guestState(g) === 'stranded' && session.scopes.includes('request') &&
      element('button', {
        type: 'button',
        key: 'again',
        disabled: busy,
        'aria-label': `Request again: ${targetText(g)}`,
        onclick: () => request(g),
      }, 'Request again'),
    // said shows why there is no request.
    said: () => element('p', { role: 'status', key: 'not again', hidden: !said }, said),
  };
}

// stayNote says until when a guest stays in the recycle bin, and why it can’t be destroyed yet. `keep` and `again` are buttons.
export function stayNote(g, keep, again, { countsApprovals = true } = {}) {
  const state = guestState(g), reach = reachOfNo(g.status), { hurry } = g;
  const title = hurry ? 'It is destroyed as soon as a request is approved' : {
    entering: 'It is on its way into the recycle bin',
    waiting: holdText(g) ? 'It stays in the recycle bin for now' : ['In the recycle bin until ', time(runsAt(g), 'within')],
    due: 'Its day has come', gone: 'It was destroyed',
    destroying: 'Its time in the recycle bin is over', leaving: 'It was kept, and is leaving the recycle bin',
    stranded: g.since ? 'It is stranded in the recycle bin' : 'It could not be put into the recycle bin',
  }[state];
  const usual = [countsApprovals && lacksApproval(g) ? `${missingText(g)}.` : '', guestWhy(state, g.why, g.name)];
  const more = hurry
    ? [`${hurry.requested_by} chose “Destroy now”. ${hurryText(hurry)}. `, element('a', { href: `#/request/${hurry.nonce}` }, 'Read that request')]
    : usual.filter(Boolean).join(' ');
  return element('section', { class: `note ${hurry ? 'harm' : 'quiet'} stay`, key: 'stay' }, icon('bin'), element('div', {},
    element('h2', {}, title),
    more && element('p', {}, more),
    reach && keep && element('p', {}, `${reach.title}.`),
    takesKeep(g) && (keep || again) && element('p', { class: 'buttons' }, keep, keep && again && ' ', again)));
}

const maxObjections = 3;

/**
 * objections says who has declined the same, or kept the guest, and why.
 * @param {{objections?: {outcome: string, by?: string, at: string, reason: string}[], last_no_unknown?: boolean}} request
 */
export const objections = ({ objections: all = [], last_no_unknown: unknown }) => /** @type {{title: string, more: string}[]} */ ([
  ...all.slice(0, maxObjections).map(no => ({
    title: `${no.by ?? 'writ'} ${no.outcome === 'kept' ? 'kept this guest' : 'declined this'} before`,
    more: `That was ${momentText(no.at)}${quotedReason(no.reason, ': ')}.`,
  })),
  all.length > maxObjections && {
    title: `Objections that aren’t shown here: ${all.length - maxObjections}`,
    more: 'To read all, run writ requests show ID --json.',
  },
  unknown && { title: 'People may have declined this before', more: 'writ can’t read all earlier orders now.' },
].filter(Boolean));

// followerWarning names the open request for which a request shuts its guest down.
export function followerWarning({ nonce }, open) {
  const next = open.find(r => r.after === nonce);
  return next && { title: `This shutdown prepares another request: ${orderText(next)}`, more: 'That needs its own approval.' };
}

// earlierDecisions lists what an approver must know about a request's guest and requester, as titles with more text.
export const earlierDecisions = r => [
  r.guest_in_bin && {
    title: `${targetText(r)} ${r.target.guest ? 'is' : 'belongs to a guest'} ${r.guest_entering ? 'on its way to' : 'in'} the recycle bin`,
    more: r.at_once ? 'Once approved, it is destroyed at once, and can’t be kept any more.'
      : r.set_aside ? 'Once approved, this replaces its earlier request.'
      : 'Keeping the guest won’t bring back what this takes.',
  },
  r.guest_waits && {
    title: `${targetText(r)} ${r.target.guest ? 'waits' : 'belongs to a guest that waits'} for the day of another request`,
    more: 'Keeping the guest won’t bring back what this takes.',
  },
  r.unknown_requester && {
    title: `writ can’t tell who ${r.requested_by} is`,
    more: r.asked_by === 'root@pam' ? 'So at least two people must sign.' : 'If it is you, let a second person approve.',
  },
  r.kept_at && !r.objections?.some(no => no.outcome === 'kept') &&
    { title: 'The guest was kept before', more: `It was to go, and was kept ${momentText(r.kept_at)}.` },
].filter(Boolean);
