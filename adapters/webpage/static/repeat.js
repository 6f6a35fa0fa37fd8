// People can say no to an order that is queued or running, or that can be repeated.

import { insisting, textOf } from './api.js';
import { decliner } from './decline.js';
import { element, icon } from './element.js';
import { lateNoText, reachOfNo } from './lateno.js';
import { fullStop, plain } from './words.js';
import { mayHaveRun } from './restored.js';

/**
 * @typedef {{
 *   nonce: string, phase?: string, waits_for?: string, outcome?: string, effect?: string, remedy?: string, guest?: string,
 *   approved_by?: string[], standing_order?: string, ended_by?: string, replaced_by?: string, late_noes?: import('./lateno.js').LateNo[],
 *   may_have_run?: boolean, to_retry?: string,
 * }} Status
 */

/**
 * afterNo returns a note about the late noes, or about a no that has left the guest protected.
 * @param {Status} status
 * @returns {Element | false}
 */
function afterNo({ late_noes: noes = [], outcome, remedy }) {
  const protection = outcome === 'declined' && remedy;
  if (noes.length === 0 && !protection) return false;

  return element('section', { class: 'note look', key: 'after-no' }, icon('alert'), element('div', {},
    element('h2', {}, noes.some(no => no.too_late) ? 'A no came too late' : 'It won’t be tried again'),
    noes.map(no => element('p', {}, lateNoText(no))),
    !!protection && element('p', {}, plain(protection))));
}

/** @param {Status} status */
const retryNote = ({ to_retry: advice }) => !!advice && element('section', { key: 'retry' },
  element('h2', {}, 'To run it again'), element('p', {}, fullStop(advice)));

/**
 * whyDecline says what a decline can still do for an order; undefined if it can do nothing.
 * @param {Status} status
 * @param {string} [submitter] the caller that has started its operation, if the view has no other Decline
 */
function whyDecline(status, submitter) {
  const { phase, outcome, effect, remedy, guest } = status;
  if (outcome === 'failed' && remedy) return { title: 'It can be repeated', more: fullStop(plain(remedy)) };
  if (!status.approved_by) return undefined; // a harmless operation can’t be declined

  if (phase === 'waiting' && submitter) return { title: 'It will be tried again', more: 'You can stop it until then.' };
  if (outcome === 'failed' && guest === 'stranded' && submitter && !status.replaced_by) {
    return { title: 'Its guest is stranded', more: 'If you decline, the guest is kept.' };
  }

  const isHalfDone = outcome === 'failed' && effect !== 'none';
  const isStoppedByTool = outcome === 'declined' && status.standing_order && status.ended_by === submitter;
  if (!guest && (isHalfDone || isStoppedByTool)) {
    const repeat = status.standing_order ? 'the tool’s repeat needs approval, and approvers' : 'the approvers of a new request';
    return { title: 'You can object to a new order', more: `If you decline, ${repeat} see your objection.` };
  }
  return reachOfNo(status);
}

/**
 * repeatNote returns a function that warns of such an order, and offers to decline it. The service decides who may.
 * @param {{session: {name: string, scopes: string[]}, signal: AbortSignal, look: () => Promise<unknown>}} context
 * @param {() => void} draw shows the view
 * @param {{isOpen?: boolean, reason?: string}} [draft] of the view's other Decline
 * @returns {(status: Status | undefined, submitter?: string) => (Element | false)[]}
 */
export function repeatNote({ session, signal, look }, draw, draft = {}) {
  const answers = decliner(draw, decline, draft);
  const mayTry = ['void', 'submit', 'request'].some(scope => session.scopes.includes(scope));
  let nonce = '', said = '', busy = false, undecided = false;

  /** @param {string} text */
  function say(text) {
    said = text;
    if (!signal.aborted) draw();
  }

  /** @param {string} reason */
  async function decline(reason) {
    busy = true;
    say('Declining…');

    const post = insisting(say);
    const problem = await post(`/v1/requests/${nonce}/withdraw`, { reason }).then(() => undefined, error => error);
    busy = false;
    undecided = Boolean(problem) && problem.reason !== 'in-flight';
    say(problem ? `${undecided ? 'It may still run. ' : ''}${textOf(problem)}` : '');

    await look().catch(() => {}); // the view follows the record, and tries again
    return !undecided;
  }

  return (status, submitter) => {
    if (mayHaveRun({ status })) return []; // the restore has voided it, and the view's lead says how to check

    const result = element('p', { role: 'status', key: 'declined', hidden: !said }, said);
    if (!status) return [said !== '' && result];

    nonce = status.nonce;
    const isSettled = status.late_noes?.some(no => no.by === session.name) && !undecided;
    const why = !isSettled && whyDecline(status, submitter);
    if (!why) return [afterNo(status), retryNote(status), said !== '' && result];

    return [afterNo(status), retryNote(status), element('section', { class: 'note look', key: 'repeat' }, icon('alert'),
      element('div', { class: 'act' },
        element('h2', {}, why.title),
        element('p', {}, why.more),
        mayTry && answers(undefined, { busy }),
        result))];
  };
}
