// The start page: what needs the reader, what is running, and what ended last.

import { accountOf } from '../account.js';
import { needsPeople } from '../advice.js';
import { textOf } from '../api.js';
import { comingNote } from '../coming.js';
import { element, icon, renew } from '../element.js';
import { factList, sized, stateText } from '../facts.js';
import { freezer } from '../frozen.js';
import { pause } from '../live.js';
import { passkeysOf } from '../order/signing.js';
import { attentionRow, endedRow, moreButton, outsideRow, requestRows, runningRow, section, unknownRow } from '../rows.js';
import { hurryText, keeper, missingText, readBin } from '../stay.js';
import { byDay } from '../time.js';
import { countText, fullStop, guestState, holdText, lacksApproval, named, questionText, runsAt, targetText } from '../words.js';

const lately = 8;

const briefly = 1_000; // ms

export async function show(place, _params, context) {
  const { session } = context;
  const me = session.person ?? session.name;
  const may = Object.fromEntries(session.scopes.map(s => [s, true]));
  const keep = keeper(context, draw), stop = freezer(context, draw);
  let asked, recovery, ended, policy, bin, attention, looks = 0, headline;
  let pages = history.state?.pages ?? 1; // readers who come back see as much as before

  await context.follow(look);

  async function look() {
    const none = { ops: [], fenced: [] };
    const number = ++looks;
    const checked = attentionOf(context).then(found => {
      if (number === looks || !attention) attention = found;
    });
    [asked, recovery, ended, policy, bin] = await Promise.all([
      openRequests(context, pages),
      may.read ? context.get('/v1/recovery') : none,
      may.read ? context.get(`/v1/ops?state=succeeded,failed,voided&keeps_once=true&limit=${lately}`) : none,
      may.read || may.submit ? context.get('/v1/policy') : undefined,
      session.recycle_bin ? readBin(context) : { guests: [] },
    ]);
    // A host that doesn't answer delays that list and nothing else.
    if (!attention) await Promise.race([checked, pause(briefly, context.signal)]);
    draw();
    checked.then(() => context.signal.aborted || draw());
    return recovery.ops.length > 0;
  }

  function draw() {
    const { requests, next } = asked;
    const yours = requests.filter(r => lacksApproval(r) && !r.status?.blocked && r.may_sign.includes(me))
      .sort((a, b) => a.expires_at < b.expires_at ? -1 : 1);
    const rest = requests.filter(r => !yours.includes(r) && (lacksApproval(r) || !r.set_aside)); // the recycle bin shows its own
    const others = rest.filter(r => lacksApproval(r) && !r.status?.blocked), decided = rest.filter(r => !others.includes(r));
    const unsettled = recovery.ops.filter(needsPeople);
    const running = recovery.ops.filter(o => !unsettled.includes(o));
    const fresh = requests.length + recovery.ops.length + ended.ops.length === 0;
    const rows = { yours: requestRows(yours, me), others: requestRows(others, me) };
    const entries = attention?.filter(e => e.kind !== 'outcome') ?? []; // unknown outcomes have fuller rows
    const blocked = entries.some(e => e.level === 'stopped'), problems = entries.filter(e => e.level === 'problem').length;
    const outside = recovery.destroyed_outside ?? [];
    const listed = entries.filter(e => e.kind !== 'bypassed' || outside.length === 0); // bypasses have their own section
    const known = session.by !== 'local', frozen = entries.some(e => e.kind === 'frozen');
    const news = newsOf({
      yours: rows.yours.length, unsettled, others: known ? others.length : rows.others.length, running: running.length, known,
      partly: Boolean(next), decided: decided.length,
      blocked, problems, checking: !attention,
    });

    const count = rows.yours.length + unsettled.length + problems;
    context.title(count > 0 ? `(${count}) Now` : 'Now');
    if (headline !== undefined && headline !== news.headline) context.say(news.headline);
    headline = news.headline;
    renew(place,
      element('header', { class: 'head with wide' },
        element('div', {}, element('h1', {}, headline), element('p', { class: 'lead' }, named(news.more, unsettled[0]))),
        element('div', { class: 'starts' },
          may.request && element('a', { class: fresh ? 'button first' : 'button', href: '#/ask' }, icon('plus'),
            element('span', {}, 'Request an operation')),
          stop.button(frozen))),
      element('div', { class: 'column' },
        stop.said(frozen),
        section(blocked && headline !== standstill ? standstill : 'Needs attention', listed.slice(0, lately).map(attentionRow),
          listed.length > lately && element('details', { key: 'rest' }, element('summary', {}, `Show ${listed.length - lately} more`),
            element('ul', { class: 'list' }, listed.slice(lately).map(attentionRow)))),
        section('Destroyed outside writ', outside.slice(0, lately).map(outsideRow),
          outside.length > lately && element('p', { class: 'more' }, element('a', { href: '#/ops' }, `${outside.length - lately} more`))),
        fresh && steps(session),
        section('Unknown outcomes', unsettled.map(unknownRow)),
        section('Needs your approval', rows.yours),
        section('Running', running.map(runningRow)),
        section(session.by === 'local' ? 'Needs approval' : 'Waiting for others', rows.others),
        section('Needs no approval', requestRows(decided, me)),
        next && moreButton('Show more requests', () => {
          history.replaceState({ ...history.state, pages: ++pages }, '');
          return context.look();
        }),
        byDay(newestEndFirst(ended.ops), endOf)
          .map(([day, ops], i, all) => section(day === 'Today' ? 'Earlier today' : day, ops.map(o => endedRow(o, 'op')),
            i === all.length - 1 && element('p', { class: 'more' }, element('a', { href: '#/ops' }, 'All activity'))))),
      element('aside', {},
        keep.said(bin.guests),
        bin.guests.length > 0 && recycled(bin.guests.map(keep.updated), keep),
        comingNote(bin.coming),
        !may.read && element('section', {}, element('h2', {}, 'You see your own requests'),
          element('p', {}, 'To see everything, your access needs the scope read.')),
        fresh && may.request && element('section', {}, element('h2', {}, 'From a terminal'),
          element('p', {}, element('code', { class: 'command' }, 'writ request --qemu 100 \\\n  --reason "not needed any more"'))),
        policy && session.by !== 'local' && passkeysOf(policy, [me]).keys.length === 0 && element('section', {},
          element('h2', {}, 'To approve on this device'),
          element('p', {}, 'You need a passkey. ', element('a', { href: '#/you' }, 'Make one')))));
  }
}

const hasDay = g => ['entering', 'waiting', 'due'].includes(guestState(g)) && !holdText(g) && !g.hurry;

// recycled lists the guests that are destroyed next.
const recycled = (guests, keep) => element('section', { key: 'bin' }, element('h2', {}, 'Recycle bin'),
  guests.filter(g => g.hurry).slice(0, 5).map(g => element('p', { key: g.nonce },
    element('a', { href: `#/guest/${g.target.guest.vmid}` }, targetText(g)), ' ', stateText('harm', 'At once, if approved'),
    element('br'), element('small', {}, hurryText(g.hurry)))),
  factList(byDay(guests.filter(hasDay).slice(0, 5), runsAt)
    .map(([day, of]) => [day, of.map(g => element('div', { key: g.nonce },
      element('a', { href: `#/guest/${g.target.guest.vmid}` }, targetText(g)),
      g.size > 0 && `, ${sized(g.size)}`,
      lacksApproval(g) && [element('br'), stateText('look', missingText(g))],
      guestState(g) === 'due' && g.why && [element('br'), element('small', {}, fullStop(g.why, g.name))]))])),
  guests.filter(g => !g.hurry && (guestState(g) === 'stranded' || holdText(g))).slice(0, 5).map(g => element('p', { key: g.nonce },
    element('a', { href: `#/guest/${g.target.guest.vmid}` }, targetText(g)), ' ', stateText('look', holdText(g) || 'Stranded'),
    holdText(g) && g.why && [element('br'), element('small', {}, fullStop(g.why, g.name))])),
  element('p', { class: 'more' },
    guests.length === 1 ? keep.button(guests[0]) : element('a', { href: '#/bin' }, `Keep one of these ${guests.length}`)));

// openRequests returns the newest open requests, as many pages as the reader has asked for.
async function openRequests({ get }, pages) {
  let next, requests = [];
  for (let page = 0; page < pages && (page === 0 || next); page++) {
    const more = await get(`/v1/requests?state=open&limit=100${next ? `&cursor=${encodeURIComponent(next)}` : ''}`);
    requests = [...requests, ...more.requests];
    next = more.next;
  }
  return { requests, next };
}

// newsOf returns the headline, which says what needs the reader, and a sentence about the rest.
export function newsOf({ yours, unsettled, others, decided = 0, running, known, partly, blocked, problems = 0, checking }) {
  const toDecide = yours + unsettled.length + (known ? 0 : others), needs = toDecide + problems;
  const rest = [
    running > 0 && `${countText(running, 'operation is', 'operations are')} running.`,
    known && others > 0 && `${countText(others, 'request waits', 'requests wait')} for others.`,
    decided > 0 && `${countText(decided, 'open request needs', 'open requests need')} no approval.`,
  ].filter(Boolean).join(' ');
  const more = rest || 'No open requests, and nothing is running.';
  if (blocked && toDecide === 0) return { headline: standstill, more };
  if (needs === 0) return { headline: checking ? 'Checking what needs you…' : 'Nothing needs you', more };
  const howMany = countText(needs, '', '').trim();
  const headline = `${partly ? `At least ${howMany.toLowerCase()}` : howMany} ${needs === 1 ? 'thing needs' : 'things need'} you`;
  return { headline, more: unsettled.length > 0 ? `Start with this one: ${questionText(unsettled[0])}` : rest };
}

const endOf = op => accountOf(op).at ?? op.since ?? op.began; // an order that is tried again has no end

// The service sorts operations by their start, but the rows show their end.
export const newestEndFirst = ops => ops.toSorted((a, b) => Date.parse(endOf(b)) - Date.parse(endOf(a)));

const standstill = 'Nothing can run now';

// attentionOf returns the service's list of what needs attention. A list that can't be read is an entry itself.
const attentionOf = ({ get }) => get('/v1/status').then(status => status.attention,
  problem => [{ kind: 'unknown', level: 'problem', text: 'What needs attention is unknown', remedy: textOf(problem) }]);

// steps explains a request to people who have never seen one.
const steps = ({ recycle_bin: waits }) =>
  element('section', { key: 'steps' }, element('h2', {}, 'What happens to a request'), element('ol', { class: 'list checks' }, [
    ['Somebody requests an operation', 'They say which guest, and why. Nothing happens yet.'],
    ['Others approve or decline it', 'They read what would be lost, and approve with a passkey.'],
    ...waits ? [['A removed guest waits in the recycle bin', 'Until its time is up, one click brings it back.']] : [],
    ['writ carries it out once', 'It checks first that it is still the same guest. After that, there is no undo.'],
  ].map(([title, text], i) => element('li', { class: 'quiet' }, element('span', { class: 'mark' }, i + 1),
    element('div', {}, element('b', { class: 'what' }, title), element('p', {}, text))))));
