// What approvers read about the host. A request's own plan is as old as the request, so it never passes for the present.

import { backupFact, backupWarning, isAboutBackups, stateText } from './facts.js';
import { decodeObstacle, isAnotherGuest, isRestored } from './phrases.js';
import { relativeText } from './time.js';

/**
 * A Fresh is a plan that the page has read itself, at the time read_at. It is undefined until the host answers, and null if it doesn't.
 * @typedef {Record<string, any> | null | undefined} Fresh
 */

/**
 * readPlan asks the host what a signed order would do now.
 * @param {(path: string) => Promise<any>} get
 * @param {any} signed
 * @returns {Promise<Fresh>}
 */
export async function readPlan(get, signed) {
  const query = new URLSearchParams({ class: signed.class, ...signed.target.guest, ...signed.params });
  const plan = await get(`/v1/plan?${query}`).catch(() => null);
  if (!plan) return null;

  const lacksTarget = !plan.digest && plan.takes_away.length === 0; // so its backups weren't listed
  return lacksTarget ? null : { ...plan, read_at: new Date().toISOString() };
}

/**
 * presentBackup says whether a request's guest has a backup.
 * @param {any} request
 * @param {Fresh} fresh
 */
export function presentBackup(request, fresh) {
  if (fresh === undefined) return 'Looking…';
  if (fresh === null) return stateText('look', 'Unknown', ': writ couldn’t check');

  const isMissing = request.class === 'restore-overwrite' && !fresh.remains.some(isRestored);
  return isMissing ? stateText('harm', 'Missing', ': the one to restore wasn’t found') : backupFact(fresh);
}

/**
 * presentBackupWarning is backupWarning. If it has only the request's plan, it says how old that is.
 * @param {any} request
 * @param {Fresh} fresh
 */
export function presentBackupWarning(request, fresh) {
  const warning = backupWarning(fresh ?? request.plan);
  if (fresh || !warning) return warning;
  return { ...warning, title: `${warning.title}, as of ${relativeText(Date.parse(request.made_at))}` };
}

/**
 * presentGaps lists what writ hasn't seen. An approval accepts the request's own gaps, so only those about backups are replaced.
 * @param {any} request
 * @param {Fresh} fresh
 */
export function presentGaps({ plan }, fresh) {
  const others = plan.unknown.filter((/** @type {any} */ gap) => !isAboutBackups(gap));
  return [...(fresh ?? plan).unknown.filter(isAboutBackups), ...others];
}

/**
 * knownObstacles omits a read that has failed, which uncheckedWarning shows. If another guest has the number, that explains all others.
 * @param {{obstacles?: string[], unchecked?: object}} request
 */
export function knownObstacles({ obstacles = [], unchecked }) {
  if (unchecked) return [];

  const reused = obstacles.find(obstacle => isAnotherGuest(decodeObstacle(obstacle)));
  return reused ? [reused] : obstacles;
}

/**
 * uncheckedWarning is the service's warning that it couldn't look for obstacles.
 * @param {{unchecked?: {title: string, text: string}}} request
 */
export const uncheckedWarning = ({ unchecked }) => unchecked && { title: unchecked.title, more: unchecked.text };
