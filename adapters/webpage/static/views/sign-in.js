// Signs in with a passkey, or with a link that works once. Only a click uses the link, because programs that
// check links in mail and chat open them, too.

import { element, icon, renew } from '../element.js';
import { textOf } from '../api.js';
import { proveWithPasskey, whyNoPasskeys } from '../passkey.js';

export async function show(place, [secret, next], context) {
  // The secret stays neither in the address nor in the history.
  history.replaceState(history.state, '', '#/');
  context.title('Sign in');
  if (!secret) {
    renew(place, signInText(context));
    return;
  }
  const button = element('button', { class: 'first', type: 'button', onclick: signIn }, 'Sign in');
  renew(place,
    page('Sign in?', 'This link works once, and signs in this browser.', 'If the link has expired',
      element('p', { class: 'acts' }, button)));

  async function signIn() {
    button.disabled = true;
    try {
      await context.post('/v1/session', { secret });
    } catch (problem) {
      // The reader may be signed in already, by another link, or the service may not require
      // sign-in.
      const known = await context.get('/v1/session').catch(() => null);
      if (known?.by !== 'local') {
        renew(place, signInText(context, textOf(problem)));
        return;
      }
    }
    const invited = { you: '#/you', terminal: '#/you/terminal' }; // an invitation leads to the passkeys
    context.restart(Object.hasOwn(invited, next) ? invited[next] : wanted.take());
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

// signInText offers both ways to sign in, and says what went wrong, if something has.
export function signInText(context, problem) {
  if (whyNoPasskeys()) return page('Sign in', problem ?? 'You need a link, which works once and for ten minutes.', 'Get a link');
  const said = element('p', { role: 'status', class: 'after' });
  const button = element('button', { class: 'first', type: 'button', onclick: signIn }, 'Sign in with a passkey');
  // With a key, renew doesn't reuse the elements of the link's page, which signIn wouldn't know.
  return page('Sign in', problem ?? 'Use the passkey with which you approve.', 'If you have no passkey',
    element('div', { key: 'passkey' }, element('p', { class: 'acts' }, button), said));

  async function signIn() {
    button.disabled = true;
    renew(said, 'Waiting for your passkey…');
    try {
      const { challenge } = await context.get('/v1/session/challenge');
      await context.post('/v1/session/passkey', await proveWithPasskey(challenge, context.signal));
    } catch (err) {
      renew(said, err.name === 'NotAllowedError'
        ? 'You aren’t signed in: it was cancelled, took too long, or this device has no passkey for this page.'
        : textOf(err));
      button.disabled = false;
      return;
    }
    const before = wanted.take();
    context.restart(location.hash.length > 2 ? location.hash : before);
  }
}

const page = (title, lead, otherwise, act) => [
  element('div', { class: 'column' },
    element('header', { class: 'head' }, element('h1', {}, title), element('p', { class: 'lead' }, lead)),
    act,
    element('section', {}, element('h2', {}, otherwise),
      element('p', {}, 'Ask the people who run writ for a link. They make it where the service runs:'),
      element('p', { class: 'after' }, element('code', { class: 'command' }, 'writ token create YOU --web')))),
  element('aside', {}, element('section', { class: 'note look' }, icon('key'),
    element('div', {}, element('h2', {}, 'Use your passkey only here'),
      element('p', {},
        'Signing in on this page approves nothing. ' +
          'But the same passkey approves requests, so if another page asks for it, close that page.')))),
];
