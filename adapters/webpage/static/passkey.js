// Makes passkeys and signs with them, so that stock OpenSSH can verify it: the signature is an SSHSIG
// (OpenSSH: PROTOCOL.sshsig, PROTOCOL.u2f). Each purpose has its own namespace, so a sign-in approves nothing.

import { base64, bytesOf, fromBase64, join, sha256 } from './order/bytes.js';

/** @typedef {PublicKeyCredential & {response: AuthenticatorAssertionResponse}} Assertion */

const keyType = 'sk-ecdsa-sha2-nistp256@openssh.com';
const signatureType = 'webauthn-sk-ecdsa-sha2-nistp256@openssh.com';

const number = n => new Uint8Array([n >>> 24, n >>> 16, n >>> 8, n]);
const string = value => {
  const bytes = typeof value === 'string' ? bytesOf(value) : new Uint8Array(value);
  return join(number(bytes.length), bytes);
};

// whyNoPasskeys says why this page can't use passkeys; empty if it can.
export function whyNoPasskeys() {
  if (/^[\d.]+$|^\[/.test(location.hostname)) {
    const isLoopback = /^127\.|^\[::1/.test(location.hostname);
    const remedy = isLoopback ? `Open http://localhost:${location.port}/ instead.` : 'Open this page by its name.';
    return `Browsers have no passkeys on a page whose address is a number. ${remedy}`;
  }
  if (!isSecureContext) return 'Browsers have passkeys only on pages with https.';
  return /** @type {Partial<CredentialsContainer> | undefined} */ (navigator.credentials)?.create && window.PublicKeyCredential
    ? '' : 'This browser has no passkeys.';
}

// makePasskey makes a passkey for this page's host, and returns the line of its public key and its id
// at the browser. The browser shows the account's name with every signature, and never the order.
export async function makePasskey(person) {
  const site = location.hostname, name = `${person}: approves what destroys`;
  const made = /** @type {PublicKeyCredential} */ (await navigator.credentials.create({
    publicKey: {
      challenge: crypto.getRandomValues(new Uint8Array(32)), // unused: the passkey proves itself by signing a test
      rp: { id: site, name: 'writ' },
      user: { id: crypto.getRandomValues(new Uint8Array(16)), name, displayName: name },
      pubKeyCredParams: [{ type: 'public-key', alg: -7 }], // ES256, the only kind that OpenSSH verifies
      authenticatorSelection: { residentKey: 'required', userVerification: 'required' },
      attestation: 'none',
    },
  }));
  const blob = join(string(keyType), string('nistp256'), string(pointOf(made)), string(site));
  return { key: `${keyType} ${base64(blob)}`, credential: urlBase64(made.rawId) };
}

// pointOf returns the public key of a new passkey. Some password managers have no getPublicKey: then the
// attestation holds it right behind the credential's id, in the one form that COSE has for ES256.
function pointOf({ response, rawId }) {
  const der = response.getPublicKey && new Uint8Array(response.getPublicKey() ?? []); // it ends with the point
  if (der?.length === 91 && der[26] === 4) return der.slice(26);
  const bytes = new Uint8Array(response.attestationObject), id = new Uint8Array(rawId);
  const starts = (what, at) => what.every((byte, i) => bytes[at + i] === byte);
  const before = [0xa5, 1, 2, 3, 0x26, 0x20, 1, 0x21, 0x58, 0x20], between = [0x22, 0x58, 0x20];
  const at = bytes.findIndex((_, i) => starts(id, i) && starts(before, i + id.length)) + id.length + before.length;
  if (at < id.length + before.length || !starts(between, at + 32)) {
    throw new Error('This device makes no passkeys that OpenSSH can verify (ES256). Use a phone or a security key.');
  }
  return join(new Uint8Array([4]), bytes.slice(at, at + 32), bytes.slice(at + 35, at + 67));
}

// testPasskey has a new passkey sign a test, in a namespace that approves nothing.
export async function testPasskey({ key, credential }) {
  const message = bytesOf('A test of a new passkey. It approves nothing.');
  const { signature } = await signWithPasskey({ keys: [key], credentials: [credential], namespace: 'writ-passkey@v1', message });
  return base64(signature);
}

// proveWithPasskey signs a challenge of the service with any passkey of this site. The page makes the signed bytes itself, in
// a namespace that approves nothing. Whatever the service sends as the challenge, it can't get an order signed this way.
export async function proveWithPasskey(challenge, signal) {
  const message = bytesOf(`Sign in to writ. It approves nothing.\n${challenge}`);
  const { credential, signature } = await assertion({ credentials: [], namespace: 'writ-sign-in@v1', message, signal });
  return { challenge, credential, signature: base64(signature) };
}

/**
 * signWithPasskey signs a message with one of a person's passkeys, and returns the key's fingerprint and
 * the SSHSIG. keys are lines of public keys. credentials are their ids at the browser; without any, the
 * browser offers all passkeys that it has. signal aborts the question.
 * @param {{keys: string[], credentials?: string[], namespace: string, message: Uint8Array, signal?: AbortSignal}} request
 */
export async function signWithPasskey({ keys, credentials = [], namespace, message, signal }) {
  const { signed, signature, data, r, s } = await assertion({ credentials, namespace, message, signal });
  const blob = await madeBy(keys, data, r, s);
  return { key: await fingerprint(blob), signature: join(bytesOf('SSHSIG'), number(1), string(blob), signed, string(signature)) };
}

// assertion asks the browser for a signature, and returns the parts of an SSHSIG that need no public key.
async function assertion({ credentials, namespace, message, signal }) {
  const hash = await crypto.subtle.digest('SHA-512', message);
  const signed = join(string(namespace), string(''), string('sha512'));
  const { response, rawId } = /** @type {Assertion} */ (await navigator.credentials.get({
    signal,
    publicKey: {
      challenge: join(bytesOf('SSHSIG'), signed, string(hash)), // itself, not a hash of it
      rpId: location.hostname, userVerification: 'required',
      allowCredentials: credentials.map(id => ({ type: 'public-key', id: fromURLBase64(id) })),
    },
  }));
  const authenticator = new Uint8Array(response.authenticatorData); // 32 bytes of hash, flags, counter, extensions
  const client = new Uint8Array(response.clientDataJSON);
  const [r, s] = integers(new Uint8Array(response.signature));
  // The origin as the JSON has it, escapes and all: OpenSSH compares bytes.
  const origin = /"origin":"([^"]*)"/.exec(new TextDecoder().decode(client))?.[1] ?? '';
  const signature = join(string(signatureType), string(join(string(r), string(s))), authenticator.slice(32, 37),
    string(origin), string(client), string(authenticator.slice(37)));
  return { credential: urlBase64(rawId), signed, signature, data: join(authenticator, await sha256(client)), r, s };
}

// integers returns r and s of an ECDSA signature in DER, whose integers have the form that OpenSSH wants.
function integers(der) {
  const at = start => der.slice(start + 2, start + 2 + der[start + 1]);
  const r = at(2), s = at(4 + r.length);
  const validTags = der[0] === 0x30 && der[2] === 2 && der[4 + r.length] === 2; // a sequence of two integers
  const validLengths = der[1] === der.length - 2 && der.length === 6 + r.length + s.length;
  if (!validTags || !validLengths) {
    throw new Error('The passkey’s signature is malformed.');
  }
  return [r, s];
}

// madeBy returns the key that signed: a browser may offer passkeys that the policy doesn't have.
async function madeBy(keys, message, r, s) {
  const wide = integer => {
    const bytes = integer.slice(-32);
    return join(new Uint8Array(32 - bytes.length), bytes);
  };
  for (const line of keys) {
    const blob = fromBase64(line.split(' ')[1]);
    const point = blob.slice(4 + keyType.length + 4 + 8 + 4).slice(0, 65);
    const key = await crypto.subtle.importKey('raw', point, { name: 'ECDSA', namedCurve: 'P-256' }, false, ['verify']);
    if (await crypto.subtle.verify({ name: 'ECDSA', hash: 'SHA-256' }, key, join(wide(r), wide(s)), message)) return blob;
  }
  throw new Error('The policy doesn’t have this passkey. Nothing was sent.');
}

const fingerprint = async blob => `SHA256:${base64(await sha256(blob)).replace(/=+$/, '')}`;

const urlBase64 = bytes => base64(new Uint8Array(bytes)).replaceAll('+', '-').replaceAll('/', '_').replace(/=+$/, '');
const fromURLBase64 = text => fromBase64(text.replaceAll('-', '+').replaceAll('_', '/'));
