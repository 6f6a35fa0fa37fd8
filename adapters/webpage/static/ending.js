// The first sentences on the page of an order that has ended without running.

import { element } from './element.js';
import { time } from './time.js';

/** @typedef {{nonce: string, requested_by?: string}} Successor the status of the order that has replaced another */

/**
 * readSuccessor returns the order that has replaced one. Readers who may not see that only learn its id.
 * @param {(path: string) => Promise<any>} get
 * @param {{outcome?: string, replaced_by?: string}} [status]
 * @returns {Promise<Successor | undefined>}
 */
export async function readSuccessor(get, { outcome, replaced_by: nonce } = {}) {
  if (outcome !== 'replaced' || !nonce) return undefined;
  return get(`/v1/orders/${nonce}`).catch(() => ({ nonce }));
}

/**
 * endingText says who has ended an order, when and why, and whether an attempt had failed before.
 * @param {import('./account.js').Account} account
 * @param {Successor} [successor]
 */
export function endingText({ at, decision, quote, why, attempt }, successor) {
  const when = at && [' ', time(at)];
  const earlier = attempt && `Before that, an attempt had failed. ${attempt} `;

  if (successor?.requested_by) {
    const link = element('a', { href: `#/request/${successor.nonce}` }, 'a newer request');
    return [`${successor.requested_by} replaced it`, when, ', with ', link, '. ', earlier];
  }

  const end = decision ? [decision, when, quote && `: ${quote}`, '. '] : when && ['It ended', when, '. '];
  return [end, why && `${why} `, earlier];
}
