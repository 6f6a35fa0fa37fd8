// The recycle bin: guests that are destroyed on their day, unless people keep them.

import { textOf } from '../api.js';
import { comingList, comingNote } from '../coming.js';
import { askFirst } from '../confirm.js';
import { element, renew } from '../element.js';
import { backupFact, factList, sized, stateText } from '../facts.js';
import { freezeNote, freezer, readFreeze } from '../frozen.js';
import { reachOfNo } from '../lateno.js';
import { fromBase64 } from '../order/bytes.js';
import { readOrder } from '../order/document.js';
import { mayDestroyNow } from '../order/signing.js';
import { tidyReason } from '../order/text.js';
import { reasonField } from '../reason.js';
import { hurryOf, hurryText, isLeaving, isMoving, keeper, missingText, readBin, readHurries, requester } from '../stay.js';
import { dayText, time } from '../time.js';
import { askerText, capital, countText, guestState, guestWhy, holdText, kindText, lacksApproval, runsAt, targetText } from '../words.js';

/** @typedef {import('../api.js').Failure} Failure */

const soon = 2 * 86_400_000; // ms
const guestsPerCall = 25; // as many as GET /v1/backups takes

export async function show(place, _params, context) {
  const { get, post, session } = context;
  const plans = new Map(); // by request: the part of a plan that has the guest's backups, or null if they can't be read
  const keep = keeper(context, draw), again = requester(context, draw), stop = freezer(context, draw);
  const drafts = new Map(); // by request: the reason for “Destroy now”
  let guests = [], storages = [], asking = false, requesting = false, refusal = '';
  let offersNow = false, partial = false, unreadable = 0, coming, freeze;

  context.title('Recycle bin');
  await context.follow(look);

  async function look() {
    [{ guests, storages, partial, unreadable = 0, coming }, freeze] = await Promise.all([readBin(context), readFreeze(context)]);
    offersNow = session.scopes.includes('request') && await canBeApproved();
    draw();
    findBackups();
    return guests.some(isMoving) || coming?.summary.length > 0;
  }

  // canBeApproved is true if the reader can't read the policy: the request then shows who is missing.
  async function canBeApproved() {
    const readsPolicy = session.scopes.includes('read') || session.scopes.includes('submit');
    return !readsPolicy || mayDestroyNow(await get('/v1/policy'), session.person ?? session.name);
  }

  // findBackups asks for one group of guests after the other, because each answer takes the host some work. What couldn't be read
  // is asked again with the next look.
  async function findBackups() {
    if (asking) return;
    asking = true;
    const unread = guests.filter(g => !plans.get(g.nonce) || (!isLeaving(g) && plans.get(g.nonce).stage !== stageOf(g)));
    while (unread.length > 0 && !context.signal.aborted) {
      await readBackups(unread.splice(0, guestsPerCall));
      if (!context.signal.aborted) draw();
    }
    asking = false;
  }

  async function readBackups(group) {
    const vmids = group.map(g => g.target.guest.vmid);
    const list = await get(`/v1/backups?vmid=${vmids.join(',')}`).catch(() => ({ guests: [] }));
    for (const g of group) {
      const found = list.guests.find(({ vmid }) => vmid === g.target.guest.vmid);
      plans.set(g.nonce, found ? { remains: found.backups, unknown: found.unknown, stage: stageOf(g), read_at: new Date().toISOString() } : null);
    }
  }

  function backupOf({ nonce }) {
    const plan = plans.get(nonce);
    return plan ? backupFact(plan) : plan === null ? stateText('look', 'Unknown') : 'Looking…';
  }

  // destroyNow requests the guest's own operation without the wait, and shows the request, which people then sign.
  async function destroyNow(g) {
    const draft = drafts.get(g.nonce) ?? {};
    drafts.set(g.nonce, draft);
    const backup = element('span', {}, 'Looking…');
    readBackups([g]).then(() => {
      renew(backup, backupOf(g));
      if (!context.signal.aborted) draw();
    });

    const agrees = await askFirst({
      question: `Destroy ${targetText(g)} now?`,
      more: ['As soon as people approve your request, the guest is destroyed for good, and can’t be kept any more.',
        freeze && ' The freeze doesn’t stop that.', element('br'), 'Backup: ', backup],
      field: reasonField(draft),
    }, context.signal);
    if (!agrees) return;

    [requesting, refusal] = [true, ''];
    draw();
    try {
      const made = hurryOf(g, await readHurries(get)) ?? await requestAtOnce(g, draft.reason); // a colleague may have been faster
      context.go(`#/request/${made.nonce}`);
      return;
    } catch (thrown) {
      const problem = /** @type {Failure} */ (thrown);
      if (context.signal.aborted) return;
      refusal = `${targetText(g)}: ${problem.message.includes('\n') ? problem.message : textOf(problem, g.name)}`;
      if (problem.status === 0 || problem.status >= 500) refusal = `Check the open requests before you ask again. ${refusal}`;
    }
    requesting = false;
    draw();
  }

  async function requestAtOnce(g, reason) {
    const { class: cls, params, set_aside } = readOrder(fromBase64((await get(`/v1/requests/${g.nonce}`)).document));
    const intent = { class: cls, target: { guest: g.target.guest }, params };
    return post('/v1/requests', { intent, reason: tidyReason(reason), at_once: true, set_aside });
  }

  // refused shows why there is no request, with the lines that the policy lacks.
  function refused() {
    const [why, ...lines] = refusal.split('\n');
    return element('div', { role: 'status', key: 'refused', hidden: !refusal }, element('p', {}, why),
      lines.length > 0 && element('pre', { class: 'lines' }, lines.join('\n')));
  }

  function draw() {
    guests = guests.map(keep.updated);
    const rows = keep.rows(guests), waiting = guests.filter(g => !isLeaving(g)), hurried = waiting.filter(g => g.hurry).length;
    const none = unreadable > 0 ? 'What is in the recycle bin is unknown'
      : partial ? 'None of your requests has a guest in the recycle bin' : 'The recycle bin is empty';
    renew(place,
      element('header', { class: 'head wide' },
        element('h1', {},
          guests.length === 0 ? none
            : waiting.length > 0 ? `${countText(waiting.length, 'guest', 'guests')} can still be kept` : 'Recycle bin'),
        element('p', { class: 'lead' }, guests.length === 0 ? 'Guests that people want destroyed wait here first, if the policy says so.'
          : hurried > 0 ? `${countText(hurried, 'guest is', 'guests are')} destroyed as soon as “Destroy now” is approved.`
          : waiting.length > 0 && fateOfAll(waiting))),
      element('div', { class: 'column wide rows' },
        rows.length > 0 && table(rows),
        notes(),
        comingList(coming, guests),
        storages.length > 0 && element('section', { key: 'space', class: 'measure' }, element('h2', {}, 'Space that it holds'),
          factList(storages.map(s => [s.storage, s.size === 0 ? 'Unknown' : `${s.incomplete ? 'At least ' : ''}${sized(s.size)}`])),
          offersNow && element('p', { class: 'more' },
            '“Destroy now” makes a request. As soon as people approve that, the guest is destroyed for good.')),
        rows.length > 0 && element('section', { key: 'keep' }, element('h2', {}, 'If you keep one'),
          element('p', { class: 'measure' },
            'writ takes back its own changes to the guest’s autostart and protection, but doesn’t start it. ' +
              'The record says who kept it.'))));
  }

  // notes come and go. They stand below the table, so that they never move a button from under the reader's finger.
  function notes() {
    return element('div', { class: 'tray', key: 'notes' },
      element('div', { class: 'messages' },
        keep.said(guests),
        comingNote(coming),
        again.said(),
        refused(),
        stop.said(freeze?.freeze ?? false),
        unreadable > 0 && element('p', { key: 'unreadable' },
          stateText('look', `${capital(countText(unreadable, 'guest has', 'guests have'))} an unreadable record`),
          ', and may be in the recycle bin. To find out more, run ', element('code', {}, 'writ audit verify'), '.')),
      freezeNote(freeze, 'No guest is destroyed on its day, but new removals still arrive.'),
      element('div', { class: 'stops', key: 'stops' }, keep.bursts(guests, coming), stop.button(Boolean(freeze))));
  }

  function table(rows) {
    const head = text => element('th', { role: 'columnheader', scope: 'col' }, text);
    return element('table', { class: 'cards bin', role: 'table', key: 'table' },
      element('thead', { role: 'rowgroup' }, element('tr', { role: 'row' },
        ['Guest', 'Destroyed for good', 'Size', 'Backup', 'Requested by'].map(head), head(element('span', { class: 'unseen' }, 'Decide')))),
      element('tbody', { role: 'rowgroup' }, rows.map(row)));
  }

  function row(g) {
    const { guest, node } = g.target, keepButton = keep.button(g);
    const isOver = g.hasLeft || isLeaving(g);
    const cell = (label, ...children) => element('td', { role: 'cell', 'data-label': label }, children);
    return element('tr', { role: 'row', key: g.nonce },
      cell(undefined, element('a', { class: 'what', href: `#/guest/${guest.vmid}` }, targetText(g)),
        element('small', {}, `${g.template ? 'Template' : capital(kindText(guest))} ${guest.vmid}, ${node}`)),
      cell('Destroyed', !g.hasLeft ? dayOf(g) : keep.isKept(g) ? 'Never, because it was kept' : 'It has left the recycle bin'),
      cell('Size', g.size > 0 ? sized(g.size) : 'Unknown'),
      cell('Backup', element('span', {}, backupOf(g))),
      cell('Requested by', askerText(g).replace(/,$/, ''), element('small', {}, `“${g.reason}”`)),
      element('td', { role: 'cell', class: 'right' }, element('div', { class: 'decisions' }, keepButton, !isOver && again.button(g),
        g.hurry && !isOver && element('a', {
          class: 'button destroy', key: 'hurry', href: `#/request/${g.hurry.nonce}`, 'aria-label': `See the request: ${targetText(g)}`,
        }, 'See the request'),
        offersNow && (isOver ? keepButton?.disabled : waitsForItsDay(g)) && // then it is hidden, and holds its place
          element('button', {
            type: 'button', key: 'now', class: 'destroy', disabled: requesting || isOver, 'aria-label': `Destroy now: ${targetText(g)}`,
            onclick: () => destroyNow(g),
          }, 'Destroy now'))));
  }
}

// fateOfAll says what happens to the waiting guests. Each counts once, as its row has it.
export function fateOfAll(waiting) {
  const kindOf = g => guestState(g) === 'stranded' ? 'stranded' : holdText(g) ? 'held' : lacksApproval(g) ? 'unapproved' : 'due';
  const [due, unapproved, held, stranded] = ['due', 'unapproved', 'held', 'stranded'].map(kind => waiting.filter(g => kindOf(g) === kind));
  const count = (some, one, many) => some.length > 0 && countText(some.length, one, many);

  function fate(some) {
    const one = some.length === 1, size = some.every(g => g.size > 0) ? some.reduce((n, g) => n + g.size, 0) : 0;
    const subject = some.length === waiting.length ? `${one ? 'it' : 'each'} is` : countText(some.length, 'is', 'are each').toLowerCase();
    return `${subject} destroyed for good on its day${size > 0 ? `, which frees ${sized(size)}${one ? '' : ' in all'}` : ''}`;
  }

  if (held.length === waiting.length) return `Once nothing holds it back, ${fate(held)}.`;
  if (unapproved.length === waiting.length) return `Once approved, ${fate(unapproved)}.`;
  return [
    due.length > 0 && capital(fate(due)), count(unapproved, 'lacks approval', 'lack approval'), count(held, 'is held back', 'are held back'),
    count(stranded, 'is stranded', 'are stranded'),
  ].filter(Boolean).map(text => `${text}.`).join(' ');
}

const noBackup = () => element('small', { class: 'look' }, element('span', { class: 'state' }, 'No backup'));

// dayOf says when a guest is destroyed, and what is missing for that.
function dayOf(g) {
  const why = element('small', {}, guestWhy(guestState(g), g.why, g.name)), reach = reachOfNo(g.status);
  if (g.hurry) return [stateText('harm', 'At once, if approved'), element('small', {}, `“Destroy now”: ${hurryText(g.hurry)}`)];
  if (holdText(g)) return [stateText('look', holdText(g)), g.why && why];
  switch (guestState(g)) {
    case 'leaving': return ['Never, because it was kept', why];
    case 'destroying': case 'gone':
      return [g.outcome_unknown ? stateText('look', 'Unknown') : stateText('harm', 'Now'), reach && element('small', {}, reach.title)];
    case 'stranded': return [stateText('look', 'No: it is stranded'), why];
    case 'due': return [stateText('harm', 'As soon as possible'), g.no_backup && noBackup(), g.why && why];
  }
  const at = new Date(runsAt(g)), near = at.getTime() - Date.now() < soon;
  return [
    element('span', {},
      near ? element('span', { class: 'harm' }, element('span', { class: 'state' }, time(at, 'moment'))) : dayText(at), ', ', time(at)),
    lacksApproval(g) && element('small', { class: 'look' }, element('span', { class: 'state' }, missingText(g))),
    g.no_backup && noBackup(), guestState(g) === 'entering' && element('small', {}, 'On its way into the recycle bin'), g.why && why,
  ];
}

const waitsForItsDay = g => g.since && !g.at_once && !g.hurry;

// stageOf changes with a guest's order. Its backups are then read again.
const stageOf = g => [guestState(g), g.signed, g.hurry?.nonce].join();
