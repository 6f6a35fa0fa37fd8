// The emergency stop: the button that starts a freeze, and the note on the views that a freeze affects.

import { insisting, textOf } from './api.js';
import { askFirst } from './confirm.js';
import { element, icon } from './element.js';
import { reasonField } from './reason.js';

/**
 * @typedef {{frozen: boolean, by?: string, reason?: string}} Freeze
 * @typedef {{get: (path: string) => Promise<any>, session: {scopes: string[]}, signal: AbortSignal,
 *   look: () => Promise<unknown>}} Context
 */

/**
 * readFreeze returns the freeze that is in force, if the reader may see it. People must be able to keep guests even if that read fails.
 * @param {Context} context
 * @returns {Promise<Freeze | undefined>}
 */
export async function readFreeze({ get, session }) {
  if (!session.scopes.includes('read')) return undefined;

  const list = await get('/v1/standing?recent=true').catch(() => undefined);
  return list?.freeze.frozen ? list.freeze : undefined;
}

/**
 * freezeNote names a freeze, and links to it.
 * @param {Freeze | undefined} freeze
 * @param {string} effect what the freeze means for this view
 */
export const freezeNote = (freeze, effect) => freeze && element('section', { class: 'note look frozen', key: 'frozen' }, icon('shield'),
  element('p', {}, element('a', { href: '#/freeze' }, `${freeze.by} has frozen writ`), `. ${effect}`));

/**
 * effectOn says what a freeze means for some open requests.
 * @param {{set_aside?: string, at_once?: boolean}[]} requests
 */
export function effectOn(requests) {
  const held = requests.filter(r => r.set_aside && !r.at_once).length;
  if (held === requests.length) return `${held === 1 ? 'The guest stays' : 'The guests stay'} until the freeze ends.`;
  if (held === 0) return `The freeze doesn’t stop ${requests.length === 1 ? 'this request' : 'these requests'}.`;
  return 'The freeze only stops the requests that wait in the recycle bin.';
}

/**
 * freezer makes the button that starts a freeze. It needs no passkey, because a freeze destroys nothing.
 * @param {Context} context
 * @param {() => void} draw shows the view
 */
export function freezer({ session, signal, look }, draw) {
  const draft = { reason: '' };
  let busy = false, said = '';
  /** @type {unknown} */
  let known; // the freeze that was in force at the last draw

  /** @param {string} text */
  function say(text) {
    said = text;
    if (!signal.aborted) draw();
  }

  async function freeze() {
    const agrees = await askFirst({
      question: 'Freeze writ?',
      more: 'Until people sign the end of the freeze, no standing order counts, and no guest is destroyed on its day. ' +
        'A tool’s removals still enter the recycle bin, so stop the tool, too. Other requests still run once approved.',
      field: reasonField(draft, { isSigned: false }),
      yes: 'Freeze now',
      isHarmless: true,
    }, signal);
    if (!agrees) return;

    busy = true;
    say('Freezing…');
    const problem = await insisting(say)('/v1/freeze', { reason: draft.reason.trim() }).then(() => undefined, error => error);
    busy = false;
    if (!problem) draft.reason = '';
    say(problem ? `Freeze again, which is safe. The freeze isn’t confirmed. ${textOf(problem)}` : 'writ is frozen.');

    await look().catch(() => {}); // the view follows the record, and tries again
  }

  return {
    /**
     * button stays during a freeze, so that its neighbours don't move.
     * @param {boolean} isFrozen
     */
    button: (isFrozen, label = isFrozen ? 'Frozen' : 'Freeze') => session.scopes.includes('void') &&
      element('button', { type: 'button', key: 'freeze', class: 'freeze', disabled: busy || isFrozen, onclick: freeze },
        icon('shield'), label),

    /**
     * said shows the result. The record overrules it as soon as a freeze begins or ends.
     * @param {unknown} inForce differs for each freeze, and is false without one
     */
    said(inForce) {
      if (!busy && said && inForce !== known) said = inForce ? 'writ is frozen.' : '';
      if (!busy) known = inForce;
      return element('p', { role: 'status', key: 'freezing', hidden: !said }, said);
    },
  };
}
