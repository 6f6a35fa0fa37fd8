// Saying no to requests. It needs no passkey, because nothing is lost by it.

import { element } from './element.js';
import { mayWithdraw } from './stay.js';
import { noReason } from './words.js';

// mayDecline reports whether the reader may end a request. `role` is the one that approves it, as the policy has it.
export const mayDecline = (request, role, session) => mayWithdraw(request, session) ||
  (session.scopes.includes('submit') && Boolean(role?.holders.includes(session.person ?? session.name)));

// decliner makes the buttons with which a view approves or declines. `draw` shows the view, and `decline` gets the reason.
export function decliner(draw, decline) {
  let asking = false;

  function ask(now) {
    asking = now;
    draw();
    document.querySelector('.decline')?.focus(); // not the field: a phone's keyboard would cover the button
  }

  // The result shows Decline next to `yes`. A click on it asks once more, because a request can't be reopened.
  return (yes, { label = 'Decline', busy }) => !asking
    ? element('div', { class: 'answers', key: 'answers' }, yes,
      element('button', { class: 'decline', type: 'button', key: 'decline', disabled: Boolean(busy), onclick: () => ask(true) }, label))
    : element('form', {
      key: 'declining', onsubmit: event => {
        event.preventDefault();
        asking = false;
        decline(new FormData(event.target).get('reason').trim() || noReason);
      },
    },
    element('label', {}, 'Reason (optional)', element('input', { name: 'reason', maxlength: 1024, autocomplete: 'off' })),
    element('div', { class: 'answers' }, element('button', { class: 'first decline' }, `${label} for good`),
      element('button', { type: 'button', onclick: () => ask(false) }, 'Back')));
}
