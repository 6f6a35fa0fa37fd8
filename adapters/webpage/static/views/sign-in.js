// Signs in with a passkey, or with a link that works once. Only a click uses the link, because programs that
// check links in mail and chat open them, too.

import { element, icon, renew } from '../element.js';
import { textOf } from '../api.js';
import { askFirst } from '../confirm.js';
import { proveWithPasskey, whyNoPasskeys } from '../passkey.js';

export async function show(place, [secret, next], context) {
  // The secret stays neither in the address nor in the history.
  const hadLink = history.state?.hasLink;
  history.replaceState({ ...history.state, hasLink: Boolean(secret) }, '', '#/sign-in');
  context.title('Sign in');
  if (!secret) {
    const dropped = 'This page has forgotten your link, but hasn’t used it. Open the link again.';
    renew(place, signInText(context, hadLink ? dropped : undefined));
    return;
  }
  const button = element('button', { class: 'first', type: 'button', onclick: signIn }, 'Sign in');
  renew(place,
    page('Sign in?', 'This link works once, and signs in this browser.', 'If the link has expired',
      element('p', { class: 'acts' }, button)));

  async function signIn() {
    button.disabled = true;
    history.replaceState({ ...history.state, hasLink: false }, '');
    try {
      await useLink();
    } catch (problem) {
      // The reader may be signed in already, by another link, or the service may not require
      // sign-in.
      const known = await context.get('/v1/session').catch(() => null);
      if (known?.by !== 'local') {
        renew(place, known ? signedInText(known, textOf(problem)) : signInText(context, textOf(problem)));
        return;
      }
    }
    const invited = { you: '#/you', terminal: '#/you/terminal' }; // an invitation leads to the passkeys
    history.replaceState(history.state, '', '#/'); // Back must not return to the sign-in
    context.restart(Object.hasOwn(invited, next) ? invited[next] : wanted.take());
  }

  // useLink offers to sign out first if the browser is signed in as another person. The service hasn't used the link up then.
  async function useLink() {
    const problem = await context.post('/v1/session', { secret }).then(() => undefined, error => error);
    if (!problem) return;
    if (problem.status !== 409) throw problem;

    const about = { question: 'Sign out first?', more: textOf(problem), yes: 'Sign out and continue', isHarmless: true };
    if (!await askFirst(about, context.signal)) throw problem;
    await context.remove('/v1/session', { caller: '' });
    await context.post('/v1/session', { secret }, { caller: '' });
  }
}

// wanted keeps the address to return to after signing in. The link often opens in another tab.
export const wanted = {
  keep: address => localStorage.setItem('writ-wanted', JSON.stringify({ address, at: Date.now() })),
  take: () => {
    const { address, at } = JSON.parse(localStorage.getItem('writ-wanted') ?? 'null') ?? {};
    localStorage.removeItem('writ-wanted');
    return Date.now() - at < 15 * 60_000 ? address : '#/';
  },
};

/**
 * signedOutText offers the sign-in in place of a view.
 * @param {any} context
 * @param {{name: string}} [former] the session that this tab has shown
 * @param {{name: string}} [present] the session that the browser has instead
 */
export function signedOutText(context, former, present) {
  if (!former) return signInText(context);

  const why = `${former.name} is no longer signed in here${present ? `, because ${present.name} has signed in` : ''}.`;
  const goOn = present && element('p', { class: 'acts' },
    element('button', { type: 'button', onclick: () => context.restart(location.hash || '#/') }, `Continue as ${present.name}`));
  return signInText(context, `${why} Nothing was done in this tab since then.`, goOn);
}

// signInText offers both ways to sign in, and says what went wrong, if something has. `other` is a further choice.
function signInText(context, problem, other) {
  if (whyNoPasskeys()) return page('Sign in', problem ?? 'You need a link, which works once and for ten minutes.', 'Get a link', other);
  const said = element('p', { role: 'status', class: 'after' });
  const button = element('button', { class: 'first', type: 'button', onclick: signIn }, 'Sign in with a passkey');
  // With a key, renew doesn't reuse the elements of the link's page, which signIn wouldn't know.
  return page('Sign in', problem ?? 'Use the passkey with which you approve.', 'If you have no passkey',
    element('div', { key: 'passkey', class: 'act' }, element('p', { class: 'acts' }, button), other, said));

  async function signIn() {
    button.disabled = true;
    renew(said, 'Waiting for your passkey…');
    try {
      const { challenge } = await context.get('/v1/session/challenge');
      await context.post('/v1/session/passkey', await proveWithPasskey(challenge, context.signal));
    } catch (err) {
      renew(said, /** @type {Error} */ (err).name === 'NotAllowedError'
        ? 'You aren’t signed in: it was cancelled, took too long, or this device has no passkey for this page.'
        : textOf(err));
      button.disabled = false;
      return;
    }
    const before = wanted.take();
    const hasView = location.hash.length > 2 && location.hash !== '#/sign-in';
    context.restart(hasView ? location.hash : before);
  }
}

const signedInText = ({ name }, problem) => element('div', { class: 'column' },
  element('header', { class: 'head' }, element('h1', {}, `You are signed in as ${name}`), element('p', { class: 'lead' }, problem)),
  element('p', {}, element('a', { href: '#/' }, 'Back to the start')));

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
