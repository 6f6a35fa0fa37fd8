// The reader: their passkeys, what they can do, and the way out. A new passkey counts once it is in
// the policy. Until then this browser remembers it.

import { element, icon, renew } from '../element.js';
import { textOf } from '../api.js';
import { factList } from '../facts.js';
import { isName } from '../order/text.js';
import { makePasskey, testPasskey, whyNoPasskeys } from '../passkey.js';
import { time } from '../time.js';
import { listText } from '../words.js';

/** @typedef {{person: string, key: string, credential: string, origin: string, signature: string, number: string}} NewPasskey */

const can = {
  read: 'See everything',
  request: 'Request operations',
  submit: 'Approve them, as far as your role allows',
  resolve: 'Settle unknown outcomes',
  void: 'Decline requests, and keep guests',
  backup: 'Copy the record',
};

export async function show(place, [from], context) {
  const awaited = from === 'terminal'; // writ setup or writ invite waits for the number
  const { session } = context;
  const local = session.by === 'local'; // callers aren't told apart
  /** @type {{person: string, busy: boolean, said: string, made?: NewPasskey}} */
  const state = { person: local ? '' : session.person ?? session.name, busy: false, said: '', made: undefined };
  const before = remembered.get();
  if (before && (local || before.person === state.person)) Object.assign(state, { made: before, person: before.person });
  let policy;

  await context.follow(async () => {
    policy = await context.get('/v1/policy').catch(problem => {
      if (problem.status === 403) return undefined;
      throw problem;
    });
    if (state.made) await followUp();
    draw();
    return Boolean(state.made);
  });

  // followUp notices that the new passkey is in the policy, or that the service has forgotten its number.
  async function followUp() {
    const { key, person, number } = /** @type {NewPasskey} */ (state.made), [type, blob] = key.split(' ');
    if (policy?.keys.some(k => k.key === `${type} ${blob}` && k.counts)) {
      remembered.forget();
      Object.assign(state, { made: undefined, said: 'Your new passkey is confirmed, and can sign now.' });
      return;
    }
    await context.get(`/v1/passkeys/${encodeURIComponent(person)}/${number}`).catch(async problem => {
      if (problem.status !== 404) throw problem;
      await register(/** @type {NewPasskey} */ (state.made));
    });
  }

  // register shows the new passkey to the service, which answers with a number to read aloud.
  async function register({ person, key, credential, origin, signature }) {
    const { number } = await context.post('/v1/passkeys', { ...local && { person }, key, credential, origin, signature });
    state.made = { person, key, credential, origin, signature, number };
    remembered.keep(state.made);
  }

  function draw() {
    const keys = policy?.keys.filter(k => k.person === state.person) ?? [];
    const roles = policy?.roles.filter(r => r.holders.includes(state.person)).map(r => r.name) ?? [];
    const headline = state.made ? 'Your new passkey isn’t confirmed yet' : local ? 'Your passkeys' : state.person;
    context.title(headline);
    renew(place,
      element('div', { class: 'column' },
        element('header', { class: 'head' }, element('h1', {}, headline),
          element('p', { class: 'lead' },
            state.made && awaited ? 'It can sign once the terminal has its number.'
              : state.made ? 'It can sign once the people who maintain the policy have confirmed that it is yours.'
                : 'A passkey on your phone, computer or security key approves requests, and signs you in.')),
        state.made && made(keys.length > 0, roles.length > 0), passkeys(keys)),
      element('aside', {},
        element('section', {}, element('h2', {}, local ? 'Local access' : session.name), factList([
          [
            'Signed in',
            local ? 'Not needed: this service has no tokens'
              : session.until ? ['Until ', time(session.until, 'within')] : 'Yes',
          ],
          ['Roles', listText(roles)],
        ])),
        element('section', {}, element('h2', {}, 'What you can do'),
          element('ul', { class: 'plain' },
            Object.keys(can).filter(s => session.scopes.includes(s)).map(s => element('li', {}, can[s])))),
        policy && element('section', {}, element('h2', {}, 'Everyone'),
          element('p', {}, element('a', { href: '#/people' }, 'People and their keys'))),
        session.by === 'sign-in' &&
          element('section', { class: 'act' }, element('button', { type: 'button', onclick: signOut }, 'Sign out'))));
  }

  function passkeys(keys) {
    const lacks = whyNoPasskeys(), has = Boolean(state.made) || keys.some(k => k.format === 'webauthn');
    return element('section', { key: 'passkeys' }, element('h2', {}, 'Your keys'),
      keys.length > 0 && element('ul', { class: 'list' }, keys.map(keyRow)),
      lacks ? element('p', { key: 'lacks', class: 'after' }, lacks)
        : element('form', { key: 'make', class: 'after', onsubmit: event => { event.preventDefault(); make(); } },
          local && element('label', {}, 'Your name, as the policy has it',
            element('input', { name: 'person', autocomplete: 'off', autocapitalize: 'off', maxlength: 64, required: true, oninput: event => {
              state.person = event.target.value.trim();
              draw();
            } })),
          element('p', {},
            element('button', { class: !has && 'first', disabled: state.busy || !isName(state.person) },
              has ? 'Make another passkey' : 'Make a passkey')),
          element('p', { class: 'under' }, 'Your device calls it “', `${state.person || 'NAME'}: approves what destroys`,
            '”, and asks twice: to make it, and to try it. If you ever see these words on another site, cancel.')),
      element('p', { role: 'status', key: 'said', class: 'after' }, state.said));
  }

  function made(hasKeys, hasRole) {
    const { person, key, credential, origin, number } = /** @type {NewPasskey} */ (state.made);
    if (awaited) {
      return element('section', { class: 'tell', key: 'made' },
        element('h2', {}, 'Type this number into the terminal that showed the link'),
        element('p', { class: 'number' }, number.replace('-', ' ')),
        element('p', {}, 'If that terminal isn’t yours, read the number aloud: face to face or on the phone, not in a chat.'));
    }
    // Only an invitation also gives a role.
    const command = hasRole ? `writ passkey confirm ${person} ${number}` : `writ invite ${person} --number ${number}`;
    const entry = `{key: "${key} ${person} credential:${credential}", format: webauthn, origins: ["${origin}"]}`;
    return element('section', { class: 'tell', key: 'made' },
      element('h2', {}, 'Read this number to the people who maintain the policy'),
      element('p', { class: 'under' }, 'Face to face or on the phone, not in a chat'),
      element('p', { class: 'number' }, number.replace('-', ' ')),
      element('p', {}, 'They run one command where writ runs:'),
      element('p', { class: 'after' }, element('code', { class: 'command' }, command)),
      element('details', {}, element('summary', {}, 'Or they add a line to policy.yaml'),
        element('p', {}, hasKeys ? `Among the keys of ${person}:` : 'Below people:'),
        element('p', { class: 'after' },
          element('code', { class: 'command', id: 'line' }, hasKeys ? `- ${entry}` : `${person}: {keys: [${entry}]}`))));
  }

  async function make() {
    if (state.busy) return;
    Object.assign(state, { busy: true, said: 'Waiting for your device…' });
    draw();
    try {
      const passkey = await makePasskey(state.person);
      state.said = 'Waiting for your device again, to try the passkey…';
      draw();
      await register({ ...passkey, person: state.person, origin: location.origin, signature: await testPasskey(passkey) });
      context.restart(awaited ? '#/you/terminal' : '#/you'); // which now looks often whether it is confirmed
      return;
    } catch (err) {
      state.said = /** @type {Error} */ (err).name === 'NotAllowedError'
        ? 'No passkey was made: it was cancelled, or took too long.' : textOf(err);
    }
    state.busy = false;
    if (!context.signal.aborted) draw();
  }

  async function signOut() {
    try {
      await context.remove('/v1/session');
      context.restart();
    } catch (err) {
      state.said = textOf(err);
      draw();
    }
  }
}

function keyRow(k) {
  const passkey = k.format === 'webauthn', here = passkey && k.origins?.includes(location.origin);
  return element('li', { class: k.counts ? 'safe' : 'quiet', key: k.fingerprint }, icon('key', 'mark'),
    element('div', {}, element('b', { class: 'what' }, passkey ? 'Passkey' : 'Key for the terminal'),
      element('p', {}, element('code', {}, k.fingerprint))),
    element('div', { class: 'end' }, element('span', { class: 'state' }, k.counts ? 'Can sign' : 'Doesn’t count'),
      passkey && !here && element('small', {}, `On ${listText(k.origins ?? [])}`)));
}

// remembered is the new passkey of this browser.
const remembered = {
  get: () => JSON.parse(localStorage.getItem('writ-passkey') ?? 'null') ?? undefined,
  keep: made => localStorage.setItem('writ-passkey', JSON.stringify(made)),
  forget: () => localStorage.removeItem('writ-passkey'),
};
