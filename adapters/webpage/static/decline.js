// Saying no to requests. It needs no passkey, because nothing is lost by it.

import { element } from './element.js';
import { reasonField } from './reason.js';
import { mayWithdraw } from './stay.js';
import { noReason } from './words.js';

/** @typedef {{isOpen?: boolean, reason?: string}} Draft */

// mayDecline reports whether the reader may end a request. `role` is the one that approves it, as the policy has it.
export const mayDecline = (request, role, session) => mayWithdraw(request, session) ||
  (session.scopes.includes('submit') && Boolean(role?.holders.includes(session.person ?? session.name)));

/**
 * decliner makes the buttons with which a view approves or declines. `draw` shows the view. `decline` gets the reason, and returns
 * whether it is on record: otherwise the form stays. The parts of one view share a `draft`, which says whether the form is open.
 * @param {() => void} draw
 * @param {(reason: string) => Promise<boolean | undefined>} decline
 * @param {Draft} [draft]
 */
export function decliner(draw, decline, draft = {}) {
  function ask(now, event) {
    const isTap = now && event.detail > 0; // a key's click has no count
    draft.isOpen = now;
    draw();
    // Not the field: a phone's keyboard would cover the button.
    /** @type {HTMLElement | null} */ (document.querySelector(isTap ? '.decline + button' : '.decline'))?.focus();
  }

  async function submit(event) {
    event.preventDefault();
    if (!await decline(draft.reason?.trim() || noReason)) return;

    Object.assign(draft, { isOpen: false, reason: '' });
    draw();
  }

  // The result shows Decline next to `yes`. A click on it asks once more, because a request can't be reopened.
  return (yes, { label = 'Decline', busy }) => !draft.isOpen
    ? element('div', { class: 'answers', key: 'answers' }, yes,
      element('button', { class: 'decline', type: 'button', key: 'decline', disabled: Boolean(busy), onclick: event => ask(true, event) },
        label))
    : element('form', { key: 'declining', onsubmit: submit },
      reasonField(draft, { label: 'Reason (optional)', required: false, isSigned: false }),
      element('div', { class: 'answers' },
        element('button', { class: 'first decline', disabled: Boolean(busy) }, busy ? 'Declining…' : `${label} for good`),
        element('button', { type: 'button', disabled: Boolean(busy), onclick: () => ask(false) }, 'Back')));
}
