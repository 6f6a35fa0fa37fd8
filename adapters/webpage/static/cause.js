// The recycle bin's own operations have no requester and no reason. They take both from the removal for which they ran.

import { quotedReason } from './words.js';

/**
 * @typedef {{nonce: string, requested_by?: string, reason?: string, ended_by?: string, why?: string}} Removal
 * @typedef {{who: string | undefined, reason: string | undefined, href: string}} Cause
 */

/**
 * causeOf returns nothing for other operations.
 * @param {{class?: string, for_order?: Removal}} [op] a row of Activity
 * @returns {Cause | undefined}
 */
export function causeOf({ class: name, for_order: order } = {}) {
  if (!order) return undefined;

  const href = `#/request/${order.nonce}`;
  if (name !== 'guest-keep') return { who: order.requested_by, reason: order.reason, href };
  return { who: order.ended_by, reason: quotedReason(order.why) ? order.why : undefined, href };
}

/**
 * readCause finds the cause of one operation. Its page works without that.
 * @param {(path: string) => Promise<{items: {op?: object}[]}>} get
 * @param {{op_id?: string, keyless?: boolean, class?: string}} op
 */
export async function readCause(get, { op_id: attempt, class: name = '' }) {
  if (!attempt || !['guest-set-aside', 'guest-keep', 'backup-protect'].includes(name)) return undefined;
  return get(`/v1/activity?orders=true&op_id=${attempt}`).then(({ items }) => causeOf(items[0]?.op), () => undefined);
}
