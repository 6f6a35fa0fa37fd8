// Who can approve, in which roles, and with which keys. Only an administrator of the service's machine can change that.

import { element, icon, renew } from '../element.js';
import { time } from '../time.js';
import { listText } from '../words.js';

const states = { valid: 'Can sign', revoked: 'Retired', expired: 'Expired', later: 'Not valid yet' };

export async function show(place, _params, context) {
  context.title('People');
  await context.follow(async () => {
    const { people, uses_known: known, incomplete } = await context.get('/v1/people');
    renew(place,
      element('div', { class: 'column' },
        element('header', { class: 'head' }, element('h1', {}, 'People and their keys'),
          element('p', { class: 'lead' },
            people.length > 0 ? 'A key is used when it approves or signs in.' : 'The policy has no people yet.'),
          incomplete && element('p', { class: 'lead' }, incomplete.join(' '))),
        people.map(person => element('section', { key: person.name }, element('h2', {}, person.name),
          element('p', { class: 'under' }, person.roles.length > 0 ? `Approves as ${listText(person.roles)}` : 'Holds no role'),
          element('ul', { class: 'list' }, person.keys.map(k => keyRow(k, known)))))),
      element('aside', {},
        advice('If a phone is lost', 'Retire its key where writ runs. That also signs its owner out everywhere.',
          'writ people revoke NAME'),
        advice('A new phone or colleague', 'This shows a link for making a passkey.', 'writ invite NAME')));
    return !known; // the service is still reading the record
  });
}

const advice = (title, text, command) => element('section', {}, element('h2', {}, title), element('p', {}, text),
  element('p', { class: 'after' }, element('code', { class: 'command' }, command)));

function keyRow(k, known) {
  const passkey = k.format === 'webauthn', valid = k.state === 'valid';
  return element('li', { class: valid ? 'safe' : 'quiet', key: k.fingerprint }, icon('key', 'mark'),
    element('div', {}, element('b', { class: 'what' }, passkey ? 'Passkey' : 'Key for the terminal'),
      element('p', {}, element('code', {}, k.fingerprint.replace('SHA256:', '').slice(0, 8)), k.comment && `, ${k.comment}`,
        k.added_at && [', added ', time(k.added_at, 'on')]),
      element('p', {}, lastUse(k, known))),
    element('div', { class: 'end' }, element('span', { class: 'state' }, states[k.state]),
      passkey && valid && !k.signs_in && element('small', {}, 'Can’t sign in')));
}

function lastUse(k, known) {
  if (!known) return 'Last use unknown';
  return k.last_used ? ['Last used ', time(k.last_used, 'within')] : 'Never used';
}
