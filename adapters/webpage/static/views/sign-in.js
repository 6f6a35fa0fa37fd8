// Signs in with a link that works once. Only a click uses it, because programs that check links in mail
// and chat open them, too.

import { element, icon, renew } from '../element.js';
import { textOf } from '../api.js';

export async function show(place, [secret, next], context) {
  // The secret stays neither in the address nor in the history.
  history.replaceState(history.state, '', '#/');
  context.title('Sign in');
  if (!secret) {
    renew(place, signInText());
    return;
  }
  const button = element('button', { class: 'first', type: 'button', onclick: signIn }, 'Sign in');
  renew(place, page('Sign in?', 'This link works once, and signs in this browser.', element('p', { class: 'acts' }, button)));

  async function signIn() {
    button.disabled = true;
    try {
      await context.post('/v1/session', { secret });
    } catch (problem) {
      // The reader may be signed in already, by another link, or the service may not require
      // sign-in.
      const known = await context.get('/v1/session').catch(() => null);
      if (known?.by !== 'local') {
        renew(place, signInText(textOf(problem)));
        return;
      }
    }
    context.restart(next === 'you' ? '#/you' : wanted.take()); // an invitation leads to the passkeys
  }
}

// wanted keeps the address to return to after signing in. The link often opens in another tab.
export const wanted = {
  keep: address => localStorage.setItem('writ-wanted', JSON.stringify({ address, at: Date.now() })),
  take: () => {
    const { address, at } = JSON.parse(localStorage.getItem('writ-wanted')) ?? {};
    localStorage.removeItem('writ-wanted');
    return Date.now() - at < 15 * 60_000 ? address : '#/';
  },
};

// signInText says how to sign in, and what went wrong, if something has.
export const signInText = (problem = 'You need a link, which works once and for ten minutes.') => page('Sign in', problem);

const page = (title, lead, act) => [
  element('div', { class: 'column' },
    element('header', { class: 'head' }, element('h1', {}, title), element('p', { class: 'lead' }, lead)),
    act,
    element('section', {}, element('h2', {}, act ? 'If the link has expired' : 'Get a link'), element('p', {}, 'Ask the people who run writ. They make it where the service runs:'),
      element('p', { class: 'after' }, element('code', { class: 'command' }, 'writ token create YOU --web')))),
  element('aside', {}, element('section', { class: 'note look' }, icon('key'),
    element('div', {}, element('h2', {}, 'Never sign in with a passkey'), element('p', {}, 'It approves orders, and does nothing else. If a page wants it for signing in, close that page.')))),
];
