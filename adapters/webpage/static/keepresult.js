// What the page says about keeps. It describes the guests that the service has kept, which may not be those in a stale list.

import { get } from './api.js';
import { callEach } from './keepmany.js';
import { pause } from './live.js';
import { toldOnce } from './once.js';
import { withoutDialError } from './phrases.js';
import { fullStop, guestState, guestWhy, noReason, shortList, targetText } from './words.js';

/**
 * @typedef {{state: string, at?: string, why?: string, protected_until?: string}} Wait
 * @typedef {{class?: string, target: any, name?: string}} Named
 * @typedef {Named & {nonce: string, wait?: Wait, status?: any, stopped_orders?: number, stopped_rotations?: any[],
 *   suspended_standing_orders?: {client: string, standing_order: string}[], call_needs_approval?: boolean,
 *   stopped_tool?: {client: string, standing_orders: string[]}, isComing?: boolean, stage?: string}} Order
 */

/**
 * @typedef {object} Result
 * @property {Order} g the guest in the row. A failure to find more guests has none
 * @property {Order} [kept] the service's answer
 * @property {string} [failure] why there is none
 * @property {boolean} [isUndecided] the keep may be on record in spite of the failure
 * @property {boolean} [isGone] the service knows that the row's guest is gone
 * @property {boolean} [isLater] the guest arrived after the list that the reader saw
 * @property {string} [fateOfRow] set if the answer is about another stay in the recycle bin than the row's
 */

const followPause = 2_000; // ms

/**
 * keptText says what a keep has done, by the state that the service has recorded.
 * @param {Named} g
 * @param {Wait} wait
 * @param {string} reason of the keep
 */
export function keptText(g, { state, why = '', protected_until: fenced }, reason) {
  if (state === 'gone') return `${nameOf(g)} can’t be kept: it was destroyed outside writ, or by another operation.`;
  const remark = withoutDialError(why.slice(reason.length).replace(/^; /, ''));
  const more = why.startsWith(reason) ? fullStop(remark) : guestWhy(state, why, g.name ?? '');
  const done = state === 'kept' || fenced ? 'was kept' : 'can’t be destroyed any more, but still has the marks of the recycle bin';
  return `${nameOf(g)} ${done}. ${more}`.trim();
}

/** @param {Named} g */
const nameOf = g => targetText({ class: g.class, target: g.target, name: g.name });

/**
 * subjectOf returns the guest that the service has kept.
 * @param {Result} result
 */
const subjectOf = ({ g, kept, fateOfRow }) => kept && (fateOfRow || kept.wait) ? kept : g;

/**
 * resultText says what became of a guest. `plain` is true if that needs no more words than “kept”.
 * @param {Result} result
 * @returns {{text: string, plain?: boolean}}
 */
function resultText(result) {
  const { kept, failure = '', fateOfRow = '' } = result, guest = subjectOf(result);
  if (!kept) return { text: failure };

  const { wait, stopped_orders: stopped = 0 } = kept;
  if (!wait && kept.stopped_tool) return { text: `${nameOf(guest)} was kept.`, plain: true };
  if (!wait) return { text: `${fateOfRow}${nameOf(guest)} no longer waited, so it isn’t protected. Its open orders are declined.` };

  const count = stopped > 1 ? ` The keep has stopped ${stopped} orders.` : '';
  return {
    text: fateOfRow + keptText(guest, wait, noReason) + count,
    plain: wait.state === 'kept' && wait.why === noReason && !count && !fateOfRow,
  };
}

/**
 * isSpared reports whether the guest's removal was declined before it arrived.
 * @param {Result} result
 */
const isSpared = ({ g, kept }) => Boolean(kept && g.isComing && !kept.wait && !kept.stopped_tool);

/**
 * isSafe reports whether the keep of a waiting guest is on record.
 * @param {Result} result
 */
export const isSafe = ({ kept }) => ['leaving', 'kept'].includes(kept?.wait?.state ?? '');

/**
 * isOutdated reports whether a guest was removed again after its keep.
 * @param {Result} result
 * @param {Order[]} waiting the guests in the recycle bin
 */
export function isOutdated({ g, kept }, waiting) {
  if (!kept) return false;

  const keptAt = Date.parse(kept.status?.ended_at ?? kept.wait?.at);
  return waiting.some(({ nonce, target, status }) =>
    target.guest.vmid === g.target.guest.vmid && ![g.nonce, kept.nonce].includes(nonce) && Date.parse(status?.ordered_at) > keptAt);
}

/** @param {Result[]} results */
const namesOf = results => shortList(results.map(result => nameOf(subjectOf(result))));

/** @param {Result} result */
const wasOnItsWay = result => isSpared(result) && result.g.stage !== 'waiting';

/**
 * stopAdvice comes first, because nothing but people stops a tool from removing those guests again.
 * @param {Result[]} results
 */
const stopAdvice = results => results.some(wasOnItsWay) && 'Stop the tool, or freeze writ.';

/**
 * remarksOn names the guests that weren't in the recycle bin, and those that the reader hadn't seen.
 * @param {Result[]} results
 * @returns {string[]}
 */
function remarksOn(results) {
  const declined = results.filter(r => isSpared(r) && r.g.stage === 'waiting');
  const spared = results.filter(wasOnItsWay);
  const later = results.filter(r => r.isLater && r.kept);
  const [guests, them] = spared.length === 1 ? ['1 guest', 'it'] : [`${spared.length} guests`, 'them'];

  return [
    declined.length > 0 && `The ${declined.length === 1 ? 'request' : 'requests'} to destroy ${namesOf(declined)} ` +
      `${declined.length === 1 ? 'was' : 'were'} declined.`,
    spared.length > 0 && `${guests} hadn’t arrived in the recycle bin, so the tool can remove ${them} again: ${namesOf(spared)}.`,
    later.length > 0 && `Keep all also covered ${namesOf(later)}, which the list didn’t show yet.`,
  ].filter(remark => remark !== false);
}

/**
 * textsOf describes the result for some guests, and reports equal failures once.
 * @param {Result[]} results
 */
function textsOf(results) {
  const ofGuests = toldOnce(results.filter(r => r.g).map(r => ({ order: subjectOf(r), text: resultText(r).text })), 3);
  return [...ofGuests, ...results.filter(r => !r.g).map(r => r.failure)];
}

/**
 * progressText says which guests are safe, while they are losing their marks.
 * @param {Result[]} all
 * @param {number} done
 * @param {number} total
 */
export function progressText(all, done, total) {
  const results = all.filter(r => !isSpared(r)), guests = results.filter(r => r.g);
  const safe = results.filter(r => r.kept?.wait), others = results.filter(r => !r.kept?.wait);
  const who = guests.length === 1 ? `${nameOf(subjectOf(guests[0]))} is` : `${safe.length} of ${guests.length} guests are`;
  const count = total > 1 ? `: ${done} of ${total} are done` : '';
  const fates = safe.map(r => r.fateOfRow ?? '').join('');
  const removing = `writ is removing the marks of the recycle bin${count}.`;
  return [stopAdvice(all), ...textsOf(others), `${fates}${who} safe.`, ...remarksOn(all), removing].filter(Boolean).join(' ');
}

/**
 * summaryText says what became of all guests. It only counts those that were simply kept.
 * @param {Result[]} all
 */
export function summaryText(all) {
  const results = all.filter(r => !isSpared(r));
  const plain = results.filter(r => resultText(r).plain), notable = results.filter(r => !resultText(r).plain);
  notable.sort((a, b) => Number(Boolean(a.kept)) - Number(Boolean(b.kept))); // failures first
  const other = notable.some(r => r.g) ? 'other ' : '';
  const summary = plain.length > 1 ? [`${plain.length} ${other}guests were kept.`] : textsOf(plain);
  return [stopAdvice(all), ...textsOf(notable), ...summary, ...remarksOn(all), toolsWarning(all.map(r => r.kept))].filter(Boolean).join(' ');
}

/**
 * resultLines has a line for each guest, if the summary may lack names.
 * @param {Result[]} all
 */
export const resultLines = all => all.length <= 3 || all.every(r => resultText(r).plain && !r.isLater) ? []
  : all.map(r => isSpared(r) ? `The destroy of ${namesOf([r])} was declined.` : resultText(r).text);

/**
 * toolsWarning says what tools can no longer do by themselves after some keeps, and how people end that. It may be empty.
 * @param {(Order | undefined)[]} keeps
 */
export function toolsWarning(keeps) {
  const stopped = keeps.flatMap(r => r?.stopped_tool ? [{ ...r.stopped_tool, vmid: r.target.guest.vmid }] : []);

  const warnings = [...new Set(stopped.map(s => s.client))].map(tool => {
    const own = stopped.filter(s => s.client === tool);
    const orders = [...new Set(own.flatMap(s => s.standing_orders))];
    const vmids = [...new Set(own.map(s => s.vmid))];
    const [guests, them] = vmids.length > 1 ? [`the ${vmids.length} kept guests`, 'them'] : ['the kept guest', 'it'];
    const remedy = orders.length > 0
      ? `run writ standing renew ${orders.join(' ')} --kept ${vmids.join(',')}`
      : `sign a standing order that lists ${them} under “kept”`;
    return `From now on, ${tool} needs approval to remove ${guests}, and also to stop or reboot ${them}. To lift that, ${remedy}.`;
  });
  const declined = keeps.some(r => r?.call_needs_approval) &&
    'For 30 days, standing orders are suspended for a declined call: its repeat needs approval.';
  return [...warnings, rotationWarning(keeps), suspensionWarning(keeps), declined].filter(Boolean).join(' ');
}

/**
 * suspensionWarning names the standing orders that some keeps suspend, besides those that have their own warning. It may be empty.
 * @param {(Order | undefined)[]} keeps
 */
function suspensionWarning(keeps) {
  const others = keeps.flatMap(r => {
    const named = [...r?.stopped_tool?.standing_orders ?? [], ...r?.stopped_rotations?.map(s => s.standing_order) ?? []];
    return r?.suspended_standing_orders?.filter(s => !named.includes(s.standing_order)) ?? [];
  });
  const orders = [...new Set(others.map(s => `${s.standing_order} of ${s.client}`))];
  return orders.length === 0 ? '' : `For what is kept, these standing orders are suspended: ${orders.join(', ')}. ` +
    'To lift that, sign a standing order that lists the guest under “kept”.';
}

/**
 * rotationWarning names the tools that some keeps stop, and the command that lets them go on. It is empty if there are none.
 * @param {(Order | undefined)[]} keeps
 */
export function rotationWarning(keeps) {
  const stopped = keeps.flatMap(r => r?.stopped_rotations?.map(s => ({ ...s, vmid: r.target.guest.vmid })) ?? []);
  const all = (/** @type {string} */ member, separator = ' ') => [...new Set(stopped.map(s => s[member]))].join(separator);
  return stopped.length === 0 ? '' : `A keep also protects snapshots, so ${all('client', ' and ')} can’t delete old ones, and they pile up. ` +
    `To let the rotation go on: writ standing renew ${all('standing_order')} --kept ${all('vmid', ',')}`;
}

/** @type {Record<string, string>} by the outcome of a row's last order */
const fates = {
  succeeded: 'had already been destroyed', vanished: 'had already been destroyed outside writ', kept: 'had already been kept',
};

/**
 * addFateOfRow finds out what became of a row's guest, if the service has answered about another order. A keep only names a number.
 * @param {Result} result
 */
export async function addFateOfRow(result) {
  const { g, kept } = result;
  if (!kept || isSpared(result)) return;

  let order = { nonce: '', outcome: '', replaced_by: g.nonce };
  while (order?.replaced_by && order.replaced_by !== kept.nonce) {
    order = await get(`/v1/orders/${order.replaced_by}`).catch(() => undefined);
    if (order && order.outcome in fates) break;
  }
  const fate = fates[order?.outcome];
  if (!fate && order?.replaced_by === kept.nonce) return;

  const { vmid } = g.target.guest;
  result.fateOfRow = `${nameOf(g)} ${fate ?? 'is no longer listed like this: see its history'}. ` +
    `This keep went to the guest that has the number ${vmid} now: `;
}

/** @param {Result} result */
const isPending = ({ kept, isUndecided }) => kept ? kept.wait?.state === 'leaving' : Boolean(isUndecided);

/**
 * followResults updates the results that can still change, so that a warning ends with its cause.
 * @param {Result[]} results
 * @param {AbortSignal} signal
 * @param {() => void} changed
 */
export async function followResults(results, signal, changed) {
  while (results.some(isPending)) {
    await pause(followPause, signal);
    if (signal.aborted) return;
    if (document.hidden) continue;

    /** @type {{guests: Order[]} | undefined} */
    const bin = await get('/v1/bin', { signal }).catch(() => undefined);
    if (bin) await callEach(results.filter(isPending), result => update(result, bin.guests, signal));
    if (!signal.aborted) changed();
  }
}

/**
 * @param {Result} result
 * @param {Order[]} listed the recycle bin, which saves a call for each guest in it
 * @param {AbortSignal} signal
 */
async function update(result, listed, signal) {
  const { nonce } = result.kept ?? result.g;
  const now = listed.find(g => g.nonce === nonce) ?? await get(`/v1/requests/${nonce}`, { signal }).catch(() => undefined);
  if (['leaving', 'kept', 'gone'].includes(now && guestState(now))) result.kept = { ...result.kept ?? now, wait: now.wait };
}
