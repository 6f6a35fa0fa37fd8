// The record: whether it is sound, its alarms and lists, and how anybody can check it.

import { element, icon, renew } from '../element.js';
import { getText, textOf } from '../api.js';
import { factList, stateText } from '../facts.js';
import { coreSections, isMoving, projectionSection, readLedger, refusalSection } from '../ledger.js';
import { countText, fullStop, plain, targetText } from '../words.js';
import { spanText, time } from '../time.js';

const hour = 3_600_000;
const hasBegun = 'The download has begun.';

export async function show(place, _params, context) {
  let report, failure, running = false, state, downloading = '';
  const scope = { first: '', last: '', vmid: '' };
  context.title('The record');
  await context.follow(async () => {
    const [ledger, recorded, figures] = await Promise.all([
      readLedger(context.get), context.get('/v1/audit/alarms'), getText('/metrics', { signal: context.signal }).catch(() => undefined),
    ]).catch(problem => {
      forgetDownload();
      throw problem;
    });
    state = { ledger, recorded, notices: figures === undefined ? undefined : noticesOf(figures) };
    draw();
    return isMoving(ledger);
  });

  function draw() {
    const { recovery } = state.ledger;
    const alarms = recovery.problem ? [] : alarmsOf(recovery);
    renew(place,
      element('div', { class: 'column' },
        element('header', { class: 'head' }, element('h1', {}, report ? headlineOf(report) : 'The record'),
          element('p', { class: 'lead' }, 'Every request, decision and result is on record, each step bound to the one before.')),
        alarms.map(([title, text, href]) => element('section', { class: 'note look', key: title }, icon('alert'),
          element('div', {}, element('h2', {}, title), element('p', {}, text, href && [' ', element('a', { href }, 'Look')])))),
        coreSections(state.ledger),
        element('section', { key: 'sound' }, element('h2', {}, 'Is the record sound?'),
          report ? verdict(report)
            : element('p', {}, 'writ can read all of it, check every chain and signature, and repeat every decision.'),
          failure && element('p', { role: 'alert' }, textOf(failure)),
          element('p', { class: 'after' },
            element('button', { class: !report && 'first', type: 'button', onclick: verify, disabled: running },
              running ? 'Reading it…' : report ? 'Check it again' : 'Check it now'))),
        element('section', { key: 'alarms' }, element('h2', {}, 'Alarms'), alarmList(state.recorded, alarms.length, recovery.problem)),
        refusalSection(state.ledger),
        element('section', { key: 'report' }, element('h2', {}, 'A report for auditors'),
          element('p', {},
            'A page to print and a CSV, with the exceptions, the changes of the rules and every destructive operation. ' +
              'Leave a field empty for all.'),
          element('form', { class: 'after', onsubmit: download, oninput: forgetDownload },
            field('first', 'First day (UTC)', { type: 'date', max: scope.last || '9998-12-31' }),
            field('last', 'Last day (UTC)', { type: 'date', max: '9998-12-31' }),
            field('vmid', 'Number of one guest', { type: 'number', min: 100, max: 999999999 }),
            element('p', {}, element('button', {}, 'Download the report')),
            element('p', { role: 'status', key: 'download', hidden: !downloading }, downloading)))),
      element('aside', {},
        element('section', {}, element('h2', {}, 'Check it yourself'),
          element('p', {}, 'This page only repeats what the service says about itself. Verify a copy on your own machine:'),
          element('p', { class: 'after' },
            element('code', { class: 'command' },
              'writ audit export --out record.jsonl\nwrit audit verify --export record.jsonl'))),
        projectionSection(state.ledger),
        state.notices?.length !== 0 && element('section', {}, element('h2', {}, 'Notices'),
          state.notices ? factList(state.notices.map(n => [n.recipient, noticeText(n)])) : stateText('look', 'Unknown'))));
  }

  function field(name, label, attributes) {
    return element('label', { key: name }, label,
      element('input', { name, ...attributes, oninput: event => { scope[name] = event.target.value; draw(); } }));
  }

  // The browser shows the download's progress, and continues it after the person has left this view. It doesn't tell the page about
  // a failure, so the page first checks that the service answers.
  async function download(event) {
    event.preventDefault();
    downloading = await context.get('/v1/session').then(beginDownload, problem => `Nothing was downloaded. ${textOf(problem)}`);
    if (!context.signal.aborted) draw();
  }

  // forgetDownload removes the news of a download, which would read as the result of whatever comes next.
  function forgetDownload() {
    if (downloading !== hasBegun || context.signal.aborted) return;
    downloading = '';
    draw();
  }

  function beginDownload() {
    const until = scope.last && new Date(Date.parse(scope.last) + 24 * hour).toISOString().slice(0, 10);
    const query = new URLSearchParams(Object.entries({ from: scope.first, until, vmid: scope.vmid }).filter(([, value]) => value));
    element('a', { href: `/v1/audit/period?${query}`, download: 'writ-report.zip' }).click();
    return hasBegun;
  }

  async function verify() {
    forgetDownload();
    running = true;
    failure = undefined;
    draw();
    try {
      const at = new Date();
      report = { ...await context.get('/v1/audit/report', { patience: hour }), at };
      context.say(headlineOf(report));
      context.audited();
    } catch (problem) {
      if (context.signal.aborted) return;
      failure = problem;
    }
    running = false;
    draw();
  }
}

const headlineOf = ({ sound, complete }) =>
  sound ? 'The record is sound' : complete ? 'The record is not sound' : 'The record couldn’t be read to its end';

function verdict(report) {
  const { counts, findings } = report;
  const all = Object.values(report.findings_by_kind ?? {}).reduce((a, b) => a + b, 0);
  return [
    element('p', {}, stateText(report.sound ? 'safe' : 'harm', report.sound ? 'Yes' : 'No'), ', checked ',
      time(report.at, 'within'), '. ', report.stopped && `${fullStop(report.stopped)} `,
      `${countText(counts.events, 'event was', 'events were')} read, ` +
        `${countText(counts.signatures_verified, 'signature', 'signatures').toLowerCase()} verified, ` +
        `and ${countText(counts.claims_confirmed, 'decision', 'decisions').toLowerCase()} repeated.`),
    element('p', {}, 'Completeness was not checked: that takes seals that were kept elsewhere. ',
      report.alarms?.count > 0 && `${countText(report.alarms.count, 'alarm is', 'alarms are')} on record: see below.`),
    all > 0 && element('p', {}, `${countText(all, 'thing is', 'things are')} wrong:`),
    findings?.length > 0 && element('ul', { class: 'plain' }, findings.slice(0, 50).map(f => element('li', {},
      `${f.kind}, ${placeOfFinding(f)}: expected ${f.expected}, found ${f.found}`))),
    element('p', {}, element('a', { href: '/v1/audit/report' }, 'The whole report, as JSON')),
  ];
}

// alarmList shows the newest alarms on record. present is the number of those at the top of the page, unless a problem hides them.
function alarmList({ count, newest }, present, problem) {
  if (count === 0 && problem) return element('p', {}, 'None is on record, but the current ones can’t be read.');
  if (count === 0) return element('p', {}, present > 0 ? 'Only those at the top of this page.' : 'None.');
  return [
    element('ul', { class: 'plain' },
      newest.map(({ at, text }) => element('li', {}, element('b', {}, time(at, 'moment')), ': ', plain(text)))),
    count > newest.length && element('p', {}, `The report for auditors has ${count - newest.length} more.`),
  ];
}

// alarmsOf lists what is wrong now: title, text and a link.
function alarmsOf({ halted, halted_remedy: remedy, ops, fenced }) {
  return [
    halted && ['Nothing can run now', `${fullStop(halted)} ${fullStop(remedy ?? '')}`],
    ...ops.filter(o => o.corrupt)
    .map(o => [`The record of an operation on ${targetText(o)} is unreadable`, fullStop(o.corrupt), o.nonce && `#/op/${o.nonce}`]),
    ...fenced.filter(g => g.left_to_people)
    .map(g => [`Remove the protection of ${targetText(g)} yourself`, fullStop(g.detail), `#/op/${g.nonce}`]),
  ].filter(Boolean);
}

// noticesOf reads from the service's metrics how its notices fare.
export function noticesOf(figures) {
  const all = new Map();
  for (const [, name, recipient,
    value] of figures.matchAll(/^writ_notices?_(sent_total|given_up_total|waiting_seconds)\{recipient="((?:[^"\\]|\\.)*)"\} (\S+)$/gm)) {
      const of = recipient.replace(/\\(.)/g, (_, c) => c === 'n' ? '\n' : c);
      all.set(of, { recipient: of, ...all.get(of), [name]: Number(value) });
    }
  return [...all.values()];
}

function noticeText({ sent_total: sent, given_up_total: lost, waiting_seconds: waits }) {
  return [
    waits > 0 && `Not reached for ${spanText(waits * 1000)}. `,
    lost > 0 && `${countText(lost, 'notice was', 'notices were')} given up. `,
    sent > 0 ? `${countText(sent, 'notice', 'notices')} sent.` : !(waits > 0 || lost > 0) && 'None yet.',
  ];
}

function placeOfFinding(f) {
  if (f.kind === 'changes-altered') return `line ${f.position} of the changes`;
  return `${f.stream ?? 'the record'}, event ${f.revision}`;
}
