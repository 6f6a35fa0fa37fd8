// Asks before a button requests a destroy or freezes writ. Such buttons stand beside Keep, and a list can change under the reader's finger.

import { element } from './element.js';

/**
 * askFirst shows a question on top of the view, so that nothing below it moves.
 * @param {{question: string, more: any, field?: Element, yes?: string, isHarmless?: boolean}} about `more` is text and links
 * @param {AbortSignal} signal closes the question when the reader leaves the view
 * @returns {Promise<boolean>} false if the reader goes back
 */
export function askFirst({ question, more, field, yes = 'Make the request', isHarmless = false }, signal) {
  const dialog = /** @type {HTMLDialogElement} */ (element('dialog', { 'aria-label': question }));
  const goBack = () => dialog.close();
  const goOn = (/** @type {Event} */ event) => {
    event.preventDefault();
    dialog.close('yes');
  };

  dialog.append(element('form', { onsubmit: goOn },
    element('h2', {}, question),
    element('p', {}, more),
    field,
    element('div', { class: 'answers' },
      element('button', { class: isHarmless ? 'first' : 'first harm' }, yes),
      element('button', { type: 'button', autofocus: !isHarmless, onclick: goBack }, 'Back'))));
  document.body.append(dialog);
  dialog.showModal();
  signal.addEventListener('abort', goBack);

  return new Promise(resolve => {
    dialog.addEventListener('close', () => {
      signal.removeEventListener('abort', goBack);
      dialog.remove();
      resolve(dialog.returnValue === 'yes');
    });
  });
}
