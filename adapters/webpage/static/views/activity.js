// Every order and every refusal, the changes that passed the gateway, and people's decisions, with search, filters and a chart of the
// last 30 days. The address holds the filters: #/ops/SEARCH/OUTCOME/PERSON/TIME/KIND.

import { accountOf } from '../account.js';
import { causeOf } from '../cause.js';
import { answerText, callText, callerText, changeText, originText, outcomeOfChange, settingsText } from '../changes.js';
import { element, icon, renew } from '../element.js';
import { moreButton, outsideText } from '../rows.js';
import { byDay, dayText, time } from '../time.js';
import { capital, countText, fullStop, listText, named, orderText, plain, targetText } from '../words.js';

const day = 86_400_000;
const spans = { today: 'Today', week: 'Last 7 days', month: 'Last 30 days', year: 'Last 365 days', all: 'Any time' };
const daysOf = { today: 1, week: 7, month: 30, year: 365 };

// Each filter stands for some outcomes of the service. An address may also name a single outcome, or one of the classes below.
const destroyed = 'guest-destroy';
const filterNames = {
  '': 'All', done: 'Done', [destroyed]: 'Destroyed', 'running,started': 'Started', 'failed,unknown,bypassed': 'Trouble',
  'blocked,refused,withdrawn': 'Not done',
};
const recycled = 'guest-set-aside';
const byClass = { [recycled]: { class: recycled }, [destroyed]: { class: destroyed, outcome: 'done' } };

// Only operations are counted. Changes have the first outcomes too, and other orders and refused writs the second ones.
const shared = ['running', 'unknown', 'failed', 'started', 'done', 'bypassed'], ofOrders = ['', 'refused', 'withdrawn'];

const kinds = { '': 'Everything', operation: 'Operations', change: 'Other changes' };

const atOnce = 100, most = 500; // items on a page of the list
const mostGuests = 10; // that had the same name or number, and get a link

export async function show(place, [wanted = '', outcome = '', person = '', span = 'month', kind = ''], context) {
  const { get } = context;
  const midnight = days => new Date(new Date().setHours(0, 0, 0, 0) - (days - 1) * day).toISOString();
  const filters = () => ({ search: wanted, person, from: span === 'all' ? '' : midnight(daysOf[span] ?? 30) });
  const ask = (path, filters) =>
    get(`${path}?keeps_once=true&${new URLSearchParams(Object.entries(filters).filter(([, value]) => value))}`);
  let items = [], namesakes, more, counts, chartOf, inBin, recorded = false, lags = false, gaps = [], bypassed = false;
  let typed = wanted; // a filter also applies what is in the search field
  // Readers who come back to this list see as much of it as before.
  let wants = history.state?.wants ?? atOnce;

  await context.follow(look, { gateway: true });

  async function look() {
    const plain = !wanted && !person && span === 'month', lately = ask('/v1/ops/counts', { from: midnight(30) });
    const [list, matching, all, bin, outside, stories] = await Promise.all([
      read(), plain ? lately : ask('/v1/ops/counts', filters()), lately, context.session.recycle_bin && get('/v1/bin'),
      ask('/v1/activity', { ...filters(), outcome: 'bypassed', limit: 1 }),
      wanted && get(`/v1/stories?limit=${mostGuests}&guest=${encodeURIComponent(wanted)}`).catch(() => undefined), // the list works without
    ]);
    bypassed = outside.items.length > 0;
    [items, counts, chartOf, inBin, namesakes] = [list, matching, all, bin?.guests.length ?? 0, stories];
    draw();
    return lags || items.some(i => (i.op ?? i.change)?.outcome === 'running');
  }

  // read returns as many items as the reader wants. A page can be short, or even empty, without being the last one.
  async function read() {
    const found = [];
    let next;
    do {
      const page = await ask('/v1/activity', {
        ...filters(),
        kind,
        decisions: true,
        orders: true,
        ...byClass[outcome] ?? { outcome },
        limit: Math.min(wants - found.length, most),
        cursor: next,
      });
      found.push(...page.items.filter(i => outcome !== 'done' || !i.destroyed_outside)); // those are under Trouble
      next = page.next;
      gaps = page.incomplete ?? [];
      lags = page.caught_up === false; // other gaps can last, such as the changes at another instance's gateway
      recorded ||= page.records_changes || page.items.some(i => i.change || i.gap || i.destroyed_outside);
    } while (next && found.length < wants);
    more = Boolean(next);
    return found;
  }

  function draw() {
    const chosen = { wanted: typed, outcome, person, span, kind };
    const go = change => `#/ops/${Object.values({ ...chosen, ...change }).map(encodeURIComponent).join('/').replace(/\/$/, '')}`;
    const choice = (label, name, options) =>
      element('label', {}, label, element('select', { name, onchange: event => context.go(go({ [name]: event.target.value })) },
        Object.entries(options).map(([value, text]) => element('option', { value, selected: value === chosen[name] }, text))));
    const sum = (groups, is = () => true) => groups.filter(is).reduce((n, g) => n + g.ops, 0);
    const period = { all: 'in all', today: 'today' }[span] ?? `in ${daysOf[span] ?? 30} days`;
    const blocked = sum(counts.groups, g => g.outcome === 'blocked');
    const has = name => g => !name || name.split(',').includes(g.outcome) || (g.class === name && (name !== destroyed || g.outcome === 'done'));
    // A filter only has a number if all its rows are operations. All also lists decisions.
    const hasOthers = o => (recorded && shared.includes(o)) || (bypassed && [destroyed, 'bypassed'].includes(o));
    const counted = name => !name.split(',').some(o => ofOrders.includes(o) || (kind !== 'operation' && hasOthers(o)));
    const found = more ? Math.max(items.length, sum(counts.groups, has(outcome))) : items.length;
    const blockedText = blocked > 0 ? `, ${countText(blocked, '', '').trim().toLowerCase()} blocked` : '';
    const headline = wanted ? `${atLeast(counts.complete && counted(outcome) || !more, found, 'match', 'matches')} for “${wanted}”`
      : `${atLeast(counts.complete, sum(counts.groups), 'operation', 'operations')} ${period}${blockedText}`;
    const present = [...new Set([...Object.keys(filterNames), outcome])];
    const people = [...new Set([
      ...counts.people, ...items.map(i => i.change ? callerText(i.change) : i.destroyed_outside?.user),
      ...items.flatMap(i => i.decision?.by ?? [i.order?.requested_by, i.order?.asked_by, i.refused_writ?.caller]), person,
    ])].filter(Boolean).sort();
    context.title('Activity');
    renew(place,
      element('header', { class: 'head wide' }, element('h1', {}, lags ? 'This list is incomplete' : headline),
        (lags || gaps.length > 0) && element('p', { class: 'lead' }, gaps.join(' ') || 'It lags behind the record, so operations may be missing.')),
      element('div', { class: 'column wide activity rows' },
        element('section', { 'aria-label': 'Find' },
          element('form', { class: 'find', role: 'search', onsubmit: event => {
            event.preventDefault();
            find(event.target.elements.wanted.value.trim());
          } },
            element('label', {}, 'Search',
              element('input', {
                type: 'search',
                name: 'wanted',
                value: wanted,
                maxlength: 255,
                oninput: event => {
                  typed = event.target.value.trim();
                  draw();
                },
                placeholder: 'Guest, number, person or reason',
                autocomplete: 'off',
                spellcheck: 'false',
                enterkeyhint: 'search',
              })),
            choice('Person', 'person', { '': 'Anyone', ...Object.fromEntries(people.map(p => [p, p])) }), choice('Time', 'span', spans),
            (recorded || bypassed || kind) && choice('Show', 'kind', kinds)),
          element('nav', { class: 'filters', 'aria-label': 'Outcome' },
            present.map(name =>
              element('a', { key: name || 'all', href: go({ outcome: name }), 'aria-current': name === outcome && 'true' },
                filterNames[name] ?? (name === recycled ? 'Put into the recycle bin' : capital(name)), ' ',
                counted(name) && number(sum(counts.groups, has(name)), counts.complete)))),
          inBin > 0 && element('p', { key: 'bin', class: 'more' },
            element('a', { href: '#/bin' }, `${countText(inBin, 'guest is', 'guests are')} in the recycle bin`))),
        namesakes?.count > 1 && namesakesNote(namesakes, wanted),
        items.length > 0 ? table(items)
          : element('p', { key: 'none' }, 'Nothing matches. ',
            span !== 'all' && element('a', { href: go({ span: 'all' }) }, 'Look at any time')),
        more && moreButton('Show earlier activity', async () => {
          wants = items.length + atOnce;
          await context.look();
          history.replaceState({ ...history.state, wants }, '');
        }),
        chartOf.groups.length > 0 && [
          chart(chartOf, Date.parse(midnight(30))),
          element('p', { key: 'total', class: 'under' },
            'The report for auditors has another total: it only counts the operations that needed approval and were attempted.'),
        ]));
    async function find(text) {
      const status = /^[0-9a-f]{32,128}$/.test(text) && await get(`/v1/orders/${text}`).catch(() => undefined);
      context.go(status?.role ? `#/op/${text}` : go({ wanted: text })); // a call or a refused writ has no page
    }
  }
}

/** @typedef {{vmid: number, type?: string, name?: string, orders: string[], gone_at?: string}} Story */

/**
 * storyAddress returns the address of a guest's story. The id of one of its orders, or a time in its life, tells it from the other
 * guests with its number.
 * @param {number} vmid
 * @param {string} [orderOrTime]
 */
const storyAddress = (vmid, orderOrTime) => ['#/guest', vmid, orderOrTime].filter(Boolean).join('/');

/** @param {{vmid: number, type?: string}} guest */
const vmidText = ({ vmid, type }) => `${{ qemu: 'VM', lxc: 'CT' }[type ?? ''] ?? 'Guest'}\u00a0${vmid}`;

/**
 * vmidOf begins a row's second line with its guest's number. The title of a row without a name already has that.
 * @param {string | undefined} name
 * @param {{vmid: number, type?: string} | undefined} guest
 */
const vmidOf = (name, guest) => name && guest && element('b', {}, vmidText(guest), ' ');

/**
 * namesakesNote says that the rows are about different guests, and links to their stories.
 * @param {{count: number, guests: Story[]}} stories
 * @param {string} wanted
 */
function namesakesNote({ count, guests }, wanted) {
  const link = (/** @type {Story} */ s) => element('p', {},
    element('a', { href: storyAddress(s.vmid, s.orders[0] ?? s.gone_at) }, s.name ? `${s.name} (${vmidText(s)})` : vmidText(s)),
    s.gone_at && [', gone by ', time(s.gone_at, 'within')]);

  return element('section', { class: 'note quiet', key: 'namesakes' }, icon('alert'), element('div', {},
    element('h2', {}, `${countText(count, '', 'different guests')} match “${wanted}”`),
    count > guests.length && element('p', {}, `These are the newest ${guests.length}.`),
    guests.map(link)));
}

const number = (n, complete) => (complete || n > 0) && element('small', {}, n.toLocaleString('en'), !complete && '+');

// atLeast counts things. The service counts the newest 20,000 operations.
const atLeast = (complete, n, one, many) => complete ? countText(n, one, many) : `At least ${countText(n, one, many).toLowerCase()}`;

function table(items) {
  const head = (text, style) => element('th', { role: 'columnheader', scope: 'col', class: style }, text);
  return element('table', { class: 'cards', role: 'table', key: 'table' },
    element('thead', { role: 'rowgroup' },
      element('tr', { role: 'row' }, head('Outcome'), head('What'), head('Who'), head('When', 'right'))),
    byDay(items.map(rowOf), r => r.at).map(([name, of]) => element('tbody', { role: 'rowgroup', key: name },
      element('tr', { class: 'day', role: 'row' }, element('th', { role: 'rowheader', colspan: 4, scope: 'rowgroup' }, name)),
      of.map(tableRow))));
}

function tableRow({ key, at, is: { word, sign, colour }, what, who }) {
  const cell = (style, ...children) => element('td', { role: 'cell', class: style }, children);
  return element('tr', { class: colour, role: 'row', key },
    cell(undefined, element('span', { class: 'outcome' }, icon(sign, 'mark'), element('span', { class: 'state' }, word))),
    cell(undefined, what), cell(undefined, who), cell('right when', time(at, 'clock')));
}

function rowOf(item) {
  const [[member, value]] = Object.entries(item);
  const rows = {
    op: opRow, order: orderRow, refused_writ: refusalRow, change: changeRow, gap: gapRow, decision: decisionRow, destroyed_outside: outsideRow,
  };
  return rows[member](value);
}

const decisions = {
  approval: { word: 'Approved', sign: 'sign', colour: 'quiet' }, freeze: { word: 'Frozen', sign: 'shield', colour: 'look' },
  unfreeze: { word: 'Unfrozen', sign: 'shield', colour: 'quiet' }, policy: { word: 'Policy', sign: 'key', colour: 'quiet' },
};

const decisionRow = d => ({
  key: `decision ${d.id}`, at: d.at, is: decisions[d.kind], who: listText(d.by ?? []),
  what: [element(d.nonce ? 'a' : 'b', { class: 'what', href: d.nonce && `#/request/${d.nonce}` }, d.text),
    d.detail && element('small', {}, plain(d.detail))],
});

function opRow(o) {
  const account = accountOf(o), { headline, by, quote, why, requester, submitter, authority, settlers } = account;
  const cause = causeOf(o), who = cause?.who || requester, reason = o.reason ?? cause?.reason;
  const others = [
    submitter && `submitted by ${submitter}`, authority, settlers && `settled by ${settlers}`,
    cause && element('a', { href: cause.href }, 'Read the request'),
  ];
  return {
    key: o.nonce ?? o.op_id, at: o.changed ?? o.began, is: account,
    who: by ? [by, element('small', {}, account.decision.slice(by.length + 1))]
      : [who, others.filter(Boolean).map(text => element('small', {}, text))],
    what: [element(o.nonce ? 'a' : 'b', { class: 'what', href: o.nonce && `#/op/${o.nonce}` }, named(headline, o)),
      element('small', {}, vmidOf(o.name, o.target.guest), why || quote || (!by && reason && `“${reason}”`)),
      o.attempt > 1 && element('small', {}, `This was attempt ${o.attempt}. The earlier ${o.attempt === 2 ? 'one' : 'ones'} failed.`)],
  };
}

// orderRow shows an order without an operation. It only promises one that runs without people.
function orderRow(o) {
  const account = accountOf(o), { phase, will_run: willRun, role } = o.status ?? {};
  const headline = phase === 'ended' || willRun ? account.headline : `${orderText(o)}: it hasn’t run`;
  return {
    ...opRow(o),
    what: [element(role ? 'a' : 'b', { class: 'what', href: role && `#/request/${o.nonce}` }, named(headline, o)),
      element('small', {}, vmidOf(o.name, o.target.guest), o.reason && `“${o.reason}” `, phase === 'ended' && account.why)],
  };
}

const refusalRow = ({ position, at, caller, claimed, detail, count }) => ({
  key: `refusal ${position}`, at, is: { word: 'Refused', sign: 'shield', colour: 'quiet' }, who: caller,
  what: [
    element('b', { class: 'what' }, count ? `${countText(count, 'more writ was', 'more writs were')} refused` : 'A writ was refused'),
    claimed?.target && element('small', {}, `Its sender claimed: ${claimed.class} of ${claimed.target}`),
    detail && element('small', {}, fullStop(detail)),
  ],
});

/** @param {string} path of a call */
function guestIn(path) {
  const [, type, vmid] = /^\/nodes\/[^/]+\/(qemu|lxc)\/(\d+)/.exec(path) ?? [];
  return vmid ? { type, vmid: Number(vmid) } : undefined;
}

function callersReason({ params }) {
  const reason = params.find(p => p.name === 'Writ-Reason')?.value;
  return reason && element('small', {}, `The caller says: “${reason}”`);
}

const changeRow = c => ({
  key: `change ${c.id}`,
  at: c.at,
  is: outcomeOfChange(c),
  who: !c.count && [callerText(c) || 'Unknown user', element('small', {}, originText(c))],
  what: c.count ? element('b', { class: 'what' }, changeText(c))
    : element('details', {},
      element('summary', {}, element('span', { class: 'what' }, named(changeText(c), c)),
        element('small', {}, vmidOf(c.name, guestIn(c.path)), c.reason ? fullStop(c.reason.replace(/^sign-in failed: /, '')) : settingsText(c)),
        callersReason(c)),
      element('code', { class: 'command' }, callText(c)), element('small', {}, answerText(c), c.task && ` ${c.task}`)),
});

const gapRow = g => ({
  key: `gap ${g.from}`, at: g.from, is: { word: 'Not recorded', sign: 'alert', colour: 'look' },
  what: element('b', { class: 'what' }, `${countText(g.missed, 'change', 'changes')} until `, time(g.until, 'within'),
    ' could not be recorded'),
});

// late reports whether writ noticed it long after it had happened, such as after an outage.
const late = ({ time: at, found }) => Date.parse(found) - Date.parse(at) > 600_000;

const outsideRow = o => ({
  key: `outside ${o.upid ?? o.found} ${o.target.guest?.vmid}`,
  at: o.found,
  is: { word: o.late_call ? 'Late call' : o.upid ? 'Destroyed' : 'Missing', sign: 'alert', colour: o.lost_attempt ? 'look' : 'harm' },
  who: o.user,
  what: [
    element(o.target.guest ? 'a' : 'b', { class: 'what', href: o.target.guest && storyAddress(o.target.guest.vmid, o.time) },
      named(`${o.name || capital(targetText(o))} ${outsideFate(o)}`, o)),
    element('small', {}, vmidOf(o.name, o.target.guest), outsideText(o), late(o) && [' ', time(o.time, 'moment'), '.'])],
});

// chart shows how many operations began on each of the last 30 days, from the first day on.
function chart({ groups, complete }, first) {
  const kinds = { done: 'done', blocked: 'safe', failed: 'harm', unknown: 'look', running: 'yours' };
  /** @type {Record<string, number>[]} */
  const days = Array.from({ length: 30 }, () => ({}));
  for (const { day: of, outcome, ops } of groups) {
    const at = days[Math.round((Date.parse(of) - first) / day)];
    if (at && kinds[outcome]) at[outcome] = (at[outcome] ?? 0) + ops;
  }
  const most = Math.max(...days.map(d => Object.values(d).reduce((a, b) => a + b, 0)), 1), unit = Math.min(9, 62 / most);
  const sum = kind => days.reduce((n, d) => n + (d[kind] ?? 0), 0);
  const present = Object.keys(kinds).filter(kind => kind === 'done' || sum(kind) > 0);
  const rects = days.flatMap((d, i) => {
    let y = 63;
    return Object.keys(kinds).filter(kind => d[kind]).map(kind => {
      const height = d[kind] * unit;
      y -= height;
      return element('rect', { class: kinds[kind], x: 4 + i * 24, y, width: 16, height: Math.max(height - (unit > 3 ? 1 : 0), 0.5) });
    });
  });
  const label = `Up to ${most} operations a day in 30 days. ${present.map(kind => `${capital(kind)}: ${sum(kind)}.`).join(' ')}`;
  return element('figure', { key: 'chart' },
    element('svg', { class: 'plot', viewBox: '0 0 720 64', preserveAspectRatio: 'none', role: 'img', 'aria-label': label },
      element('path', { class: 'base', d: 'M0 63.500h720' }), rects),
    element('figcaption', { class: 'key' },
      element('span', {}, `${dayText(new Date(first))} to today, operations a day${complete ? '' : ', without the oldest'}`),
      present.map(kind => element('span', { class: kind !== 'done' && kinds[kind] }, element('i', {}), capital(kind)))));
}

function outsideFate({ upid, failed, lost_attempt: lost, late_call: isLate }) {
  if (isLate) return 'got a delayed call';
  if (!upid) return 'is missing';
  return `${failed ? 'may have been' : 'was'} destroyed ${lost ? 'by an attempt that this ledger has lost' : 'outside writ'}`;
}
