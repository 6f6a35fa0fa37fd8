// Results that the reader can dismiss.

import { element, icon, renew } from './element.js';

/**
 * resultNote shows a text. It is hidden while that is empty.
 * @param {string} text
 * @param {(() => void) | false} dismiss false while the action is going on
 * @param {string[]} [details] go under a fold
 */
export const resultNote = (text, dismiss, details = []) => element('div', { class: 'result', key: 'result', hidden: !text },
  element('div', {},
    element('p', { role: 'status', key: 'said', hidden: !text }, text),
    details.length > 0 && element('details', {}, element('summary', {}, `Show all ${details.length}`), details.map(line => element('p', {}, line)))),
  text && dismiss && element('button', { type: 'button', key: 'dismiss', 'aria-label': 'Dismiss', onclick: dismiss }, icon('failed')));

/**
 * tellEverywhere shows a text above every view, for an action that has failed after the reader left its own. An empty text removes it.
 * @param {string} text
 */
export function tellEverywhere(text) {
  const bar = /** @type {HTMLElement} */ (document.getElementById('unfinished'));
  bar.hidden = !text;
  renew(bar, resultNote(text, () => tellEverywhere('')));
}
