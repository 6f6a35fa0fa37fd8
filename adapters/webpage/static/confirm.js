// Asks before a button requests a destroy. Such buttons stand beside Keep, and a list can change under the reader's finger.

import { element } from './element.js';

/**
 * askFirst shows a question on top of the view, so that nothing below it moves.
 * @param {{question: string, more: string, needsReason?: boolean}} about
 * @param {AbortSignal} signal closes the question when the reader leaves the view
 * @returns {Promise<{reason: string} | undefined>} undefined if the reader goes back
 */
export function askFirst({ question, more, needsReason = false }, signal) {
  const reason = /** @type {HTMLInputElement} */ (
    element('input', { name: 'reason', required: true, pattern: '.*\\S.*', maxlength: 1024, autocomplete: 'off' }));
  const dialog = /** @type {HTMLDialogElement} */ (element('dialog', { 'aria-label': question }));
  const goBack = () => dialog.close();
  const goOn = (/** @type {Event} */ event) => {
    event.preventDefault();
    dialog.close('yes');
  };

  dialog.append(element('form', { onsubmit: goOn },
    element('h2', {}, question),
    element('p', {}, more),
    needsReason && element('label', {}, 'Reason', reason),
    element('div', { class: 'answers' },
      element('button', { class: 'first harm' }, 'Make the request'),
      element('button', { type: 'button', autofocus: true, onclick: goBack }, 'Back'))));
  document.body.append(dialog);
  dialog.showModal();
  signal.addEventListener('abort', goBack);

  return new Promise(resolve => {
    dialog.addEventListener('close', () => {
      signal.removeEventListener('abort', goBack);
      dialog.remove();
      resolve(dialog.returnValue === 'yes' ? { reason: reason.value.trim() } : undefined);
    });
  });
}
