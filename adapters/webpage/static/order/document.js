// What people sign: an order, or a resolution that says what became of one. Both are read from
// the exact bytes that the signature is over, by the rules of the service.

import { bytesOf, hex, join, sha256 } from './bytes.js';
import { checkExpectations, expectations } from './expect.js';
import { checkIntent, params, target } from './intent.js';
import { Malformed, canonical, read, text, truth, whole } from './strict.js';
import { isHex, isName, isNonce, isText, isTime } from './text.js';

/**
 * @typedef {{
 *   version: number, nonce: string, audience: string, role: string, requested_by: string, not_before: string, expires_at: string,
 *   reason: string, class: string, target: any, params: any, expect: any,
 *   set_aside?: string, at_once?: boolean, after?: string, signed_at?: string, standing_order?: string,
 * }} Signed an order's fields. `order` below has the same, and the rules for target, params and expect
 */

/**
 * @typedef {object} ReadOrder an order that was read from its signed bytes
 * @property {Uint8Array<ArrayBuffer>} payload
 * @property {string} sha256
 * @property {string} refused why the page offers no signature, or empty
 * @property {Signed} [signed] missing if the bytes are malformed
 * @property {{kind: string, name: string, size?: number, time?: number}[]} [lost] only if the order has the digest of this list
 */

const frame = {
  version: whole, nonce: text, audience: text, role: text, requested_by: text, not_before: text, expires_at: text, reason: text,
};
const order = {
  ...frame, class: text, target, params, expect: expectations,
  'set_aside?': text, 'at_once?': truth, 'after?': text, 'signed_at?': text, 'standing_order?': text,
};
const resolution = { ...frame, attempt: whole, revision: whole, verdict: text, effect: text };

// The two kinds, each with its own payload type and its own namespace of signatures, so that
// a signature on one never counts for the other.
export const orders = { type: 'application/vnd.writ.op.v1+json', namespace: 'writ-op@v1' };
export const resolutions = { type: 'application/vnd.writ.resolution.v1+json', namespace: 'writ-resolution@v1' };

/**
 * @param {Uint8Array} payload
 * @returns {Signed}
 */
export function readOrder(payload) {
  const document = read('order', payload, order);
  checkFrame(document);
  checkIntent(document);
  checkSetAside(document);
  checkAfter(document);
  checkStandingOrder(document);
  checkSignedAt(document);
  checkExpectations(document);
  return document;
}

// checkSetAside is for guests that wait in the recycle bin until they are destroyed.
function checkSetAside(document) {
  const { set_aside: name, nonce, expect } = document;
  const validAtOnce = document.at_once && name !== undefined;
  if (document.at_once !== undefined && !validAtOnce) throw new Malformed('at_once', 'only true, and only with set_aside');
  if (name === undefined) return;
  if (!isHex(32)(name) || name === nonce) throw new Malformed('set_aside', 'not the name of a stay in the recycle bin');
  if (document.class !== 'guest-destroy') throw new Malformed('set_aside', 'only guest-destroy has it');
  if (expect.plan !== undefined) throw new Malformed('expect.plan', 'not allowed with set_aside');
}

// checkAfter is for operations that need a stopped guest, and name the one that stops it.
function checkAfter({ after, nonce, class: cls }) {
  if (after === undefined) return;
  if (!isNonce(after) || after === nonce) throw new Malformed('after', 'not the number of another order');
  if (!['guest-destroy', 'restore-overwrite'].includes(cls)) throw new Malformed('after', 'this needs no stopped guest');
}

// checkStandingOrder is for guests that were removed under a standing order with undo. The page shows these, and never signs them.
function checkStandingOrder({ standing_order: nonce, set_aside, at_once, after }) {
  if (nonce === undefined) return;
  if (!isNonce(nonce)) throw new Malformed('standing_order', 'not the number of a standing order');
  if (set_aside === undefined || at_once || after !== undefined) throw new Malformed('standing_order', 'only for a guest that waits');
}

// checkSignedAt is for post-dated orders, which say when they were made.
function checkSignedAt({ signed_at: at, not_before: from }) {
  if (at === undefined) return;
  if (!isTime(at) || at >= from) throw new Malformed('signed_at', 'not a time before not_before');
}

// One signature can approve several orders. It is over the list of their digests.
export const batches = { type: 'application/vnd.writ.batch.v1+json', namespace: 'writ-batch@v1' };

// batchOf returns the list for these orders, in its exact bytes.
export async function batchOf(payloads) {
  const documents = await Promise.all(payloads.map(async payload => hex(await sha256(payload))));
  return payloadOf({ documents: documents.sort(), version: 1 });
}

export function readResolution(payload) {
  const document = read('resolution', payload, resolution);
  checkFrame(document);
  const { attempt, revision, verdict, effect } = document;
  if (attempt < 1) throw new Malformed('attempt', 'they count from 1');
  if (revision < 1) throw new Malformed('revision', 'nothing was sent by then, so there is nothing to settle');
  const effects = { succeeded: ['done'], failed: ['none', 'partial', 'unknown'] };
  if (!Object.hasOwn(effects, verdict)) throw new Malformed('verdict', 'neither succeeded nor failed');
  if (!effects[verdict].includes(effect)) {
    throw new Malformed('effect', `for an operation that ${verdict}, it must be one of: ${effects[verdict].join(', ')}`);
  }
  return document;
}

// The end of a freeze. The page writes this document itself, and never reads one from elsewhere.
export const unfreezes = { type: 'application/vnd.writ.unfreeze.v1+json', namespace: 'writ-unfreeze@v1' };

export function readUnfreeze(payload) {
  const document = read('unfreeze', payload, { ...frame, freeze: whole });
  checkFrame(document);
  return document;
}

// payloadOf returns a document's canonical bytes.
export const payloadOf = document => bytesOf(canonical(document));

function checkFrame(document) {
  if (document.version !== 1) throw new Malformed('version', `${document.version}, and this page knows only 1`);
  const [agent, ...rest] = document.audience.split('/');
  const checks = {
    nonce: isNonce(document.nonce),
    audience: isName(agent) && isHex(16)(rest.join('/')),
    role: isName(document.role),
    requested_by: (document.standing_order ? document.requested_by.split('!') : [document.requested_by]).every(isName),
    not_before: isTime(document.not_before),
    expires_at: isTime(document.expires_at),
    reason: isText(document.reason, 1024),
  };
  for (const [name, right] of Object.entries(checks)) if (!right) throw new Malformed(name, 'invalid value');
  if (document.not_before >= document.expires_at) throw new Malformed('expires_at', 'not after not_before');
}

// toSign returns the bytes that are signed: the pre-authentication encoding of DSSE.
export const toSign = (kind, payload) => join(bytesOf(`DSSEv1 ${kind.type.length} ${kind.type} ${payload.length} `), payload);
