// Removals that can still run, although their guests aren't in the recycle bin.

import { element } from './element.js';
import { targetText } from './words.js';

/**
 * @typedef {{nonce: string, target: any, name?: string, removed_by: string, requested_by: string, since: string, stage: string}} ComingGuest
 * @typedef {{guests: ComingGuest[], summary: string[], unknown?: string}} Coming the member of GET /v1/bin
 */

/**
 * comingGuests lists the guests in the form of those in the recycle bin, as far as a keep needs that.
 * @param {Coming} [coming]
 */
export const comingGuests = coming => coming?.guests.map(g => ({ ...g, asked_by: g.removed_by, isComing: true })) ?? [];

/**
 * comingNote says how many removals are on their way, if any are.
 * @param {Coming} [coming]
 */
export function comingNote(coming) {
  const sentences = [...coming?.summary ?? [], ...coming?.unknown ? ['Whether more removals are on their way is unknown.'] : []];
  return sentences.length > 0 && element('p', { key: 'coming' }, sentences.join(' '));
}

/** @type {Record<string, string>} */
const stages = { queued: 'on its way', waiting: 'waits for approval, or for its day', sent: 'sent to Proxmox VE' };

/**
 * comingList names each of those guests, because Keep all also stops their destroys.
 * @param {Coming | undefined} coming
 * @param {{hurry?: {nonce: string}}[]} rows of the recycle bin, which show their own requests to destroy a guest now
 */
export function comingList(coming, rows) {
  const others = coming?.guests.filter(c => !rows.some(g => g.hurry?.nonce === c.nonce)) ?? [];
  const item = (/** @type {ComingGuest} */ { nonce, target, name, removed_by: by, stage }) => element('li', { key: nonce },
    element('a', { href: `#/guest/${target.guest.vmid}` }, targetText({ class: 'guest-destroy', target, name })), `, by ${by}: ${stages[stage]}`);

  return others.length > 0 && element('section', { key: 'others' }, element('h2', {}, 'Other destroys that can still run'),
    element('ul', { class: 'plain' }, others.map(item)));
}
