// A guest's stay in the recycle bin, as GET /v1/bin lists it.

import { insisting, textOf } from './api.js';
import { comingGuests } from './coming.js';
import { askFirst } from './confirm.js';
import { element, icon } from './element.js';
import { awaitMarks, callEach } from './keepmany.js';
import { addFateOfRow, followResults, progressText, summaryText } from './keepresult.js';
import { reachOfNo } from './lateno.js';
import { fromBase64 } from './order/bytes.js';
import { readOrder } from './order/document.js';
import { momentText, time } from './time.js';
import { guestState, guestWhy, holdText, isOpen, lacksApproval, noReason, quotedReason, runsAt, targetText } from './words.js';

// missingText counts the approvals without which the guest isn't destroyed on its day.
export function missingText({ status, missing, signed, needed }) {
  const n = Math.max(needed - signed, 1); // enough people can have signed with keys that don't suffice
  return lacksApproval({ status, missing }) ? `${n}\u00a0approval${n === 1 ? '' : 's'} missing` : '';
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

// keeper makes the buttons with which a view keeps guests. `draw` shows the view, and `look` reads it again.
export function keeper({ get, session, signal }, draw, look) {
  const keeping = new Set();
  let said = '';
  let following = new AbortController(); // the results that are shown
  signal.addEventListener('abort', () => following.abort());

  function say(text) {
    said = text;
    if (!signal.aborted) draw();
  }

  // keepOne ends the guest's wait, whichever order it has by now. Repeating that is safe.
  async function keepOne(g, post) {
    try {
      const { type, vmid } = g.target.guest;
      return { g, kept: await post(`/v1/bin/${type}/${vmid}/keep`, { reason: noReason, order: g.nonce }) };
    } catch (problem) {
      const undecided = problem.status === 0 || (problem.status >= 500 && !problem.halted && !problem.damaged);
      const again = undecided ? ' It may still be destroyed. Keep it again to be certain.' : '';
      return { g, failure: `${targetText(g)}: ${textOf(problem, g.name)}${again}`, isUndecided: undecided, isGone: problem.status === 412 };
    }
  }

  // keep first puts every keep on record. Neither a failure nor leaving the view stops that: the other guests would be destroyed.
  // `findMore` returns further guests once those are on record.
  async function keep(guests, findMore) {
    guests = guests.filter(g => !keeping.has(g.nonce));
    if (guests.length === 0) return;
    for (const g of guests) keeping.add(g.nonce);
    following.abort();
    say(`Keeping ${guests.length === 1 ? targetText(guests[0]) : `${guests.length} guests`}…`);

    const post = insisting(say);
    const results = await callEach(guests, g => keepOne(g, post));

    // The keep of a guest that is gone hasn't reached the next one with its number.
    const isNew = g => !results.some(({ g: known, isGone }) => isGone ? known.nonce === g.nonce : known.target.guest.vmid === g.target.guest.vmid);
    const more = (await findMore?.() ?? []).filter(isNew);
    results.push(...await callEach(more, g => keepOne(g, post)));
    await callEach(results, addFateOfRow);

    const answers = results.flatMap(r => r.kept ?? []);
    await awaitMarks(answers, signal, (done, total) => say(progressText(results, done, total)));
    if (signal.aborted) return;

    said = summaryText(results);
    for (const g of guests) keeping.delete(g.nonce);
    following.abort();
    following = new AbortController();
    followResults(results, following.signal, () => say(summaryText(results)));
    await look().catch(draw);
  }

  // restOf lists what a burst's caller has removed since it began, or can still remove. The view's list may be seconds old.
  async function restOf({ by, since }) {
    const bin = await get('/v1/bin').catch(() => ({ guests: [] })); // the view then shows what is left
    const arrived = bin.guests.filter(g => takesKeep(g) && removedAt(g) >= since);
    return [...comingGuests(bin.coming), ...arrived].filter(g => removerText(g) === by && mayWithdraw(g, session));
  }

  // burstButton offers to keep all guests of a burst. Only a caller's newest burst can still grow.
  function burstButton(burst, i, bursts) {
    const { by, since, guests } = burst, isNewest = bursts.findIndex(b => b.by === by) === i;
    const busy = guests.every(g => keeping.has(g.nonce));
    return element('div', { key: `burst ${guests.at(-1).nonce}` },
      element('p', {}, element('b', {}, `${by} removed ${guests.length} guests`), element('small', {}, 'the first ', time(since, 'within'))),
      element('button', {
        type: 'button', disabled: busy, 'aria-label': `Keep all ${guests.length} that ${by} removed`,
        onclick: () => keep(guests, isNewest ? () => restOf(burst) : undefined),
      }, icon('kept'), busy ? 'Keeping them…' : `Keep all ${guests.length}`));
  }

  return {
    button: g =>
      takesKeep(g) && mayWithdraw(g, session) &&
        element('button', {
          type: 'button', class: 'keep', disabled: keeping.has(g.nonce), 'aria-label': `Keep it: ${targetText(g)}`,
          onclick: () => keep([g]),
        },
          icon('kept'), keeping.has(g.nonce) ? 'Keeping it…' : 'Keep it'),
    // bursts has a button for each group of guests that were removed together.
    bursts(guests, coming) {
      const all = [...guests.filter(takesKeep), ...comingGuests(coming).filter(g => g.stage === 'queued')];
      return element('div', { class: 'bursts', key: 'bursts' }, burstsOf(all.filter(g => mayWithdraw(g, session))).map(burstButton));
    },
    // said shows what became of the guests.
    said: () => element('p', { role: 'status', key: 'said', hidden: !said }, said),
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
    } catch (problem) {
      if (signal.aborted) return;
      said = `${targetText(g)}: ${textOf(problem, g.name)}`;
      if (problem.status === 0 || problem.status >= 500) said += ' Check the open requests before you ask again.';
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
export const objections = ({ objections: all = [], last_no_unknown: unknown }) => [
  ...all.slice(0, maxObjections).map(no => ({
    title: `${no.by ?? 'writ'} ${no.outcome === 'kept' ? 'kept this guest' : 'declined this'} before`,
    more: `That was ${momentText(no.at)}${quotedReason(no.reason, ': ')}.`,
  })),
  all.length > maxObjections && {
    title: `Objections that aren’t shown here: ${all.length - maxObjections}`,
    more: 'To read all, run writ requests show ID --json.',
  },
  unknown && { title: 'People may have declined this before', more: 'writ can’t read all earlier orders now.' },
].filter(Boolean);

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
