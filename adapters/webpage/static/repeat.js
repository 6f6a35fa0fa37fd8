// An order that has failed without effect can run again, until people decline it.

import { insisting, textOf } from './api.js';
import { decliner } from './decline.js';
import { element, icon } from './element.js';
import { fullStop, plain } from './words.js';
import { mayHaveRun } from './restored.js';

/** @typedef {{nonce: string, outcome?: string, remedy?: string, may_have_run?: boolean, late_no?: {by: string, reason: string}}} Status */

/**
 * afterNo returns a note about a no that came during an attempt, or that has left the guest protected.
 * @param {Status} status
 * @returns {Element | false}
 */
function afterNo({ late_no: no, outcome, remedy }) {
  const protection = outcome === 'declined' && remedy;
  if (!no && !protection) return false;

  return element('section', { class: 'note look', key: 'after-no' }, icon('alert'), element('div', {},
    element('h2', {}, 'It won’t be tried again'),
    !!no && element('p', {}, `${no.by || 'A caller'} said no while it was running: “${no.reason}”`),
    !!protection && element('p', {}, plain(protection))));
}

/**
 * repeatNote returns a function that warns of such an order, and offers to decline it. The service decides who may.
 * @param {{session: {scopes: string[]}, signal: AbortSignal}} context
 * @param {() => void} draw shows the view
 * @param {() => Promise<unknown>} look reads the view again
 * @returns {(status: Status | undefined) => Element | false}
 */
export function repeatNote({ session, signal }, draw, look) {
  const answers = decliner(draw, decline);
  const mayTry = ['void', 'submit', 'request'].some(scope => session.scopes.includes(scope));
  let nonce = '', said = '', busy = false;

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
    const failure = await post(`/v1/requests/${nonce}/withdraw`, { reason }).then(() => '', textOf);
    busy = false;
    say(failure && `It may still run. ${failure}`);

    await look().catch(() => {}); // the view follows the record, and tries again
  }

  return status => {
    if (mayHaveRun({ status })) return false; // the restore has voided it, and the view's lead says how to check

    const result = element('p', { role: 'status', key: 'declined', hidden: !said }, said);
    const after = status && afterNo(status);
    if (after) return after;
    if (status?.outcome !== 'failed' || !status.remedy) return said !== '' && result;

    nonce = status.nonce;
    return element('section', { class: 'note look', key: 'repeat' }, icon('alert'), element('div', { class: 'act' },
      element('h2', {}, 'It can be repeated'),
      element('p', {}, fullStop(plain(status.remedy))),
      mayTry && answers(undefined, { busy }),
      result));
  };
}
