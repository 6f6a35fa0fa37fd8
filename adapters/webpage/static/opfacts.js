// What was ordered, by whom, why and when. If people settled the outcome, it also names them.

import { element } from './element.js';
import { factList } from './facts.js';
import { instantText } from './time.js';
import { capital, kindText, targetText } from './words.js';

/**
 * @typedef {{node?: string, guest?: {type: string, vmid: number}}} Target
 * @typedef {{class?: string, target?: Target, name?: string, reason?: string, ordered_at?: string}} Order
 */

const missing = 'Not on record';

/**
 * targetFact names a target exactly, with a guest's number and node.
 * @param {Order} order
 */
export function targetFact(order) {
  const { guest, node } = order.target ?? {};
  if (!guest) return capital(targetText({ class: order.class, target: order.target, name: order.name })) || node;
  return `${capital(kindText(guest))} ${guest.vmid}${order.name ? ` (${order.name})` : ''} on ${node}`;
}

/**
 * opFacts returns the block of facts.
 * @param {Order & {status?: Order, events: {at: string}[]}} op as the API returns it
 * @param {import('./account.js').Account} account
 * @param {Order} [request]
 * @param {import('./cause.js').Cause} [cause]
 */
export function opFacts(op, { requester, submitter, settlers }, request, cause) {
  const order = { ...op, ...op.status }; // the status has the name that people signed for
  const reason = op.reason ?? request?.reason ?? cause?.reason;
  const [date] = [order.ordered_at, op.events[0]?.at].filter(at => at !== undefined).sort((a, b) => Date.parse(a) - Date.parse(b));

  return element('section', { key: 'facts', class: 'ordered', 'aria-label': 'What was ordered' }, factList([
    ['Class', order.class ? element('code', {}, order.class) : missing],
    ['Target', targetFact(order) || missing],
    ['Requester', cause?.who || requester.replace(/,$/, '') || missing, submitter && ', as the signed file says'],
    ['Submitted by', submitter],
    ['Reason', reason ? element('q', {}, reason) : missing],
    ['Removal', cause && element('a', { href: cause.href }, 'Read the request')],
    ['Date', date ? instantText(date) : missing],
    ['Settled by', settlers && `${settlers}, because writ couldn’t prove the outcome`],
  ]));
}
