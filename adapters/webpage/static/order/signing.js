// Which passkeys can sign a document on this page, and signing it.

import { base64 } from './bytes.js';
import { toSign } from './document.js';
import { signWithPasskey, whyNoPasskeys } from '../passkey.js';

/** @typedef {{key: string, signature: string, batch?: string}} Signature */

// passkeysOf returns the passkeys with which these people can sign on this page. If there are none,
// `lacks` says why, and `make` whether a new passkey would help.
export function passkeysOf(policy, people) {
  const theirs = policy.keys.filter(k => people.includes(k.person) && k.counts);
  const passkeys = theirs.filter(k => k.format === 'webauthn');
  const here = passkeys.filter(k => k.origins.includes(location.origin));
  const none = whyNoPasskeys();
  let lacks = '';
  if (theirs.length === 0) lacks = 'You have no key yet.';
  else if (passkeys.length === 0) lacks = 'You have no passkey yet: your key signs in a terminal.';
  else if (here.length === 0) lacks = `Your passkey signs on ${passkeys[0].origins.join(' and ')}, but not on this page.`;
  return { keys: none ? [] : here, lacks: lacks || none, make: passkeys.length === 0 && !none };
}

// sign returns the signature of a passkey on a document, as the service takes it. The
// browser asks for a touch and a PIN or the like, until signal aborts it.
export async function sign(kind, payload, passkeys, signal) {
  // Without their ids the browser offers whatever passkeys of this site it has.
  const credentials = passkeys.every(k => k.credential) ? passkeys.map(k => k.credential) : [];
  try {
    const made = await signWithPasskey({
      keys: passkeys.map(k => k.key), credentials, namespace: kind.namespace, message: toSign(kind, payload), signal,
    });
    return { key: made.key, signature: base64(made.signature) };
  } catch (err) {
    if (/** @type {Error} */ (err).name === 'NotAllowedError') {
      throw new Error('Nothing was signed: it was cancelled, took too long, or this device has no passkey of yours.');
    }
    throw err;
  }
}

// mayDestroyNow reports whether a person's "Destroy now" can get its approvals. If no role destroys at once, they may
// still ask: the refusal shows the lines that the policy lacks.
export function mayDestroyNow(policy, person) {
  const roles = policy.roles.filter(r => r.destroys_at_once);
  const hasKey = holder => policy.keys.some(k => k.person === holder && k.counts);
  const approvers = role => role.holders.filter(hasKey).filter(holder => role.requester_counts || holder !== person);
  return roles.length === 0 || roles.some(role => approvers(role).length >= role.quorum);
}
