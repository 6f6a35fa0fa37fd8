// Rows of the lists: a sign, what it is about, and how it stands.

import { accountOf } from './account.js';
import { whyInFlight } from './advice.js';
import { textOf } from './api.js';
import { element, icon } from './element.js';
import { claims, disagree, signedAnswers } from './claims.js';
import { inPageWords } from './phrases.js';
import { time } from './time.js';
import {
  askerText, fullStop, guestState, holdText, isOpen, lacksApproval, listText, named, orderText, plain, questionText, runsAt, signersText,
  targetText,
} from './words.js';

/** @typedef {import('./element.js').Content} Content */

// section shows a titled list, and nothing if the list is empty.
export const section = (title, rows, more) => rows.length > 0 && element('section', { key: title },
  element('h2', {}, title), element('ul', { class: 'list' }, rows), more);

/**
 * @param {{
 *   key: string, colour: string, sign: string, flag?: string, title: Content, href?: string, about: Content, inside?: Content,
 *   state?: string, small?: Content,
 * }} parts
 */
const row = ({ key, colour, sign, flag, title, href, about, inside, state, small }) => element('li', { key, class: colour },
  icon(sign, 'mark'),
  element('div', {}, flag && element('b', { class: 'flag' }, flag), element(href ? 'a' : 'b', { class: 'what', href }, title),
    element('p', {}, about), inside),
  element('div', { class: 'end' }, state && element('span', { class: 'state' }, state), small && element('small', {}, small)));

// requestRow shows a request that waits for approvals, to the person who reads the page.
function requestRow(r, me) {
  const blocked = r.status?.blocked, yours = !blocked && r.may_sign.includes(me), signed = r.approvals.some(a => a.person === me);
  return row({
    key: r.nonce, href: `#/request/${r.nonce}`, ...lookOf(r, yours), title: named(orderText(r), r),
    about: [
      askedText(r),
      blocked ? '. It can’t run.' : !yours && r.may_sign.length > 0 &&
        `. ${signed ? 'You approved it. ' : ''}It needs ${signersText(r.may_sign, r.needed - r.approvals.length)}.`,
    ],
    state: signedText(r),
    small: guestState(r) === 'stranded' ? 'Stranded'
      : lacksApproval(r) ? ['Expires ', time(r.expires_at)]
      : r.class === 'host-call' ? 'Runs when it is repeated' : holdText(r) || ['Runs ', time(runsAt(r))],
  });
}

// outcomeRow shows how a request stands that needs nothing more from the reader.
export const outcomeRow = (r, me) => isOpen(r) ? requestRow(r, me) : endedRow(r, 'request');

// lookOf makes a request that can't be undone the loudest thing in its list.
const lookOf = (r, yours) =>
  r.no_undo ? { colour: 'harm', sign: 'alert', flag: 'No recycle bin' } : { colour: yours ? 'yours' : 'quiet', sign: 'sign' };

const signedText = r => r.standing ? 'Standing order' : `${r.approvals.length} of ${r.needed} approved`;

const askedText = r => [`${askerText(r).replace(/,$/, '')}, `, time(r.made_at), `: “${r.reason}”`];

// requestRows puts three or more requests with the same operation, person and reason into one row
// that opens. People can sign them together, except host-calls, each of which does something else.
export function requestRows(requests, me) {
  const alike = new Map();
  for (const r of requests) {
    const kind = JSON.stringify([
      r.class, r.class === 'host-call' && r.nonce, askerText(r), r.reason, r.target.guest?.type, r.no_undo,
      r.may_sign.includes(me),
    ]);
    alike.set(kind, [...alike.get(kind) ?? [], r]);
  }
  return [...alike.values()].flatMap(group => group.length < 3 ? group.map(r => requestRow(r, me)) : [groupRow(group, me)]);
}

// mostTogether leaves room for the shutdowns, as one signature approves at most 100 requests.
const mostTogether = 50;

function groupRow(alike, me) {
  const group = [...alike].sort((a, b) => targetText(a).localeCompare(targetText(b), 'en', { numeric: true }));
  const [first] = group, counts = group.map(r => r.approvals.length);
  const things = first.target.guest ? 'guests' : 'targets';
  return row({
    key: `all ${first.nonce}`, ...lookOf(first, first.may_sign.includes(me)),
    title: orderText({ ...first, name: `${group.length} ${things}`, target: { guest: first.target.guest ?? {} } }), about: askedText(first),
    href: first.may_sign.includes(me) ? `#/together/${group.slice(0, mostTogether).map(r => r.nonce).join()}` : `#/request/${first.nonce}`,
    inside: element('details', {}, element('summary', {}, `Show all ${group.length}`),
      element('ul', { class: 'members' },
        group.map(r => element('li', { key: r.nonce }, element('a', { href: `#/request/${r.nonce}` }, targetText(r)))))),
    state: Math.min(...counts) === Math.max(...counts) ? signedText(first)
      : `${Math.min(...counts)} to ${Math.max(...counts)} of ${first.needed} approved`,
    small: ['Expires ', time(group.map(r => r.expires_at).sort()[0])],
  });
}

// attentionRow shows an entry of GET /v1/status, and what to do about it.
export const attentionRow = e => row({
  key: `${e.kind} ${e.subject}`,
  href: e.view && `#/${e.view}`,
  colour: e.level === 'suggestion' ? 'quiet' : 'look',
  sign: e.kind === 'unknown' ? 'unknown' : 'alert',
  title: plain(e.text), about: fullStop(inPageWords(e.remedy ?? '')),
});

// unknownRow shows an operation whose outcome people have to settle.
export function unknownRow(o) {
  const answers = signedAnswers(o), [first] = answers, differ = disagree(answers);
  const signed = differ
    ? ` People disagree: ${answers.map(a => `${listText(a.signed_by)} signed “${claims[a.effect].short}”`).join(', and ')}.`
    : first && ` ${listText([...new Set(answers.flatMap(a => a.signed_by))])} looked and signed.`;
  return row({
    key: o.op_id ?? o.nonce,
    href: o.nonce && `#/${o.corrupt ? 'op' : 'settle'}/${o.nonce}`,
    colour: 'look',
    sign: 'unknown',
    title: named(questionText(o), o),
    about: o.corrupt ? fullStop(o.corrupt) : [whyInFlight(o), signed],
    state: o.corrupt ? 'Record unreadable' : 'Outcome unknown',
    small: answers.length > 1 ? `${answers.length} answers` : first ? `${first.signed_by.length} of ${first.needed} signed` : time(o.since),
  });
}

// runningRow shows an operation that is under way.
export const runningRow = o => row({
  key: o.op_id ?? o.nonce, href: `#/op/${o.nonce}`, colour: 'quiet', sign: 'running',
  title: named(accountOf({ ...o, status: { phase: 'running', waits_for: o.state === 'started' ? 'launch' : 'task' } }).headline, o),
  about: whyInFlight(o),
  small: ['Since ', time(o.since, 'clock')],
});

// outsideRow shows what others destroyed without an order.
export const outsideRow = o => row({
  key: o.upid ?? `missing ${o.target.guest?.vmid} ${o.time}`,
  colour: 'harm',
  sign: 'alert',
  title: targetText(o),
  about: outsideText(o),
  state: o.failed ? 'Failed' : o.upid ? 'Destroyed' : 'Missing',
  small: time(o.time),
});

export function outsideText({ upid, user, failed, replaced, lost_attempt: lost, late_call: isLate }) {
  if (isLate) return 'A call of writ reached Proxmox VE after its operation had ended, and may have taken effect.';
  if (lost) return 'writ did this after the backup from which it was restored.';
  if (!upid) return 'No task of Proxmox VE shows who destroyed or moved it.';
  if (failed) return `${user} tried to destroy it, and a part may be gone: ${fullStop(failed)}`;
  return replaced ? `${user} restored a backup over it.` : `${user} destroyed it in Proxmox VE.`;
}

// endedRow shows an order's outcome, and links to its view.
export function endedRow(o, view) {
  const { headline, word, sign, colour, summary, at } = accountOf(o);
  return row({
    key: o.nonce, href: `#/${view}/${o.nonce}`, colour, sign, title: named(headline, o), about: summary, state: word,
    small: at && time(at, 'clock'),
  });
}

// moreButton loads more of a list.
export function moreButton(text, more) {
  return element('p', { key: 'more' }, element('button', {
    type: 'button',
    onclick: async event => {
      event.target.disabled = true;
      await more().catch(problem => { event.target.textContent = `${textOf(problem)} Try again`; });
      event.target.disabled = false;
    },
  }, text));
}
