// What a no can still do for a running order, and the noes that came late.

import { quotedReason } from './words.js';

/** @typedef {{by: string, reason: string, at: string, after_end?: boolean, too_late?: boolean}} LateNo */

/**
 * reachOfNo says what a no can still do. It is undefined unless the order is queued or running.
 * @param {{phase?: string, waits_for?: string} | undefined} status
 */
export function reachOfNo(status) {
  if (status?.phase !== 'running') return undefined;
  if (status.waits_for === 'launch') {
    return { title: 'Nothing has been sent yet', more: 'You can stop it until writ sends it to Proxmox VE.' };
  }
  return { title: 'Only further attempts can be stopped', more: 'This attempt goes on, and may take effect even if you say no.' };
}

/** @param {LateNo} no */
export function lateNoText(no) {
  const when = no.after_end ? 'after it had ended' : 'while it was running';
  const result = no.too_late ? ', too late to prevent its effect' : '';
  return `${no.by || 'A caller'} said no ${when}${result}${quotedReason(no.reason, ': ')}.`;
}
