// Removals that can still run, although their guests aren't in the recycle bin.

import { element } from './element.js';

/**
 * @typedef {{nonce: string, target: any, removed_by: string, requested_by: string, since: string, stage: string}} ComingGuest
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
