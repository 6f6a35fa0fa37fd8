// Keeping guests: first every keep goes on record, and then the page watches the service remove their marks.

import { get } from './api.js';
import { pause } from './live.js';

/**
 * @typedef {{state: string, protected_until?: string, retry_at?: string}} Wait
 * @typedef {{nonce: string, wait?: Wait}} Kept the answer to a keep
 */

// A browser has six connections to a server, and the page needs two for its own reads.
const maxOpenCalls = 4;
const patience = 60_000; // ms
// The pause between two checks grows with the guests, because a long list is work for the service.
const shortestPause = 250, pausePerGuest = 5; // ms

/**
 * callEach calls a function for each item, in their order. The calls overlap, because one guest may be busy with an operation that
 * waits for the host.
 * @template Item, Result
 * @param {Item[]} items
 * @param {(item: Item) => Promise<Result>} call must not throw
 * @returns {Promise<Result[]>}
 */
export async function callEach(items, call) {
  /** @type {Result[]} */
  const results = [];
  const queue = items.entries(); // which the workers share

  async function work() {
    for (const [i, item] of queue) results[i] = await call(item);
  }

  await Promise.all(Array.from({ length: maxOpenCalls }, work));
  return results;
}

/**
 * isLosingMarks reports whether a guest is kept, and nothing is known to hold up the removal of its marks.
 * @param {{wait?: Wait}} guest
 * @returns {boolean}
 */
export const isLosingMarks = ({ wait }) => wait?.state === 'leaving' && !wait.protected_until && !wait.retry_at;

/**
 * awaitMarks updates the answers to keeps until their guests have lost their marks, or are held up. It gives up if nothing happens for
 * a minute. The service continues anyway.
 * @param {Kept[]} answers
 * @param {AbortSignal} signal
 * @param {(done: number, total: number) => void} progress
 * @returns {Promise<void>}
 */
export async function awaitMarks(answers, signal, progress) {
  let pending = answers.filter(isLosingMarks), movedAt = performance.now();
  const total = pending.length;

  while (pending.length > 0 && !signal.aborted && performance.now() - movedAt < patience) {
    progress(total - pending.length, total);
    await pause(shortestPause + pending.length * pausePerGuest, signal);

    const stillListed = await listLosingMarks(signal);
    await callEach(pending.filter(kept => !stillListed.has(kept.nonce)), kept => updateWait(kept, signal));
    if (!pending.every(isLosingMarks)) movedAt = performance.now();
    pending = pending.filter(isLosingMarks);
  }
}

/**
 * listLosingMarks returns the orders of the guests in the recycle bin that are about to lose their marks. It only saves calls, so it
 * ignores errors.
 * @param {AbortSignal} signal
 * @returns {Promise<Set<string>>}
 */
async function listLosingMarks(signal) {
  /** @type {{guests: Kept[]}} */
  const { guests } = await get('/v1/bin', { signal }).catch(() => ({ guests: [] }));
  return new Set(guests.filter(isLosingMarks).map(g => g.nonce));
}

/**
 * updateWait reads the state of a kept guest again. After an error, the next round repeats that.
 * @param {Kept} kept
 * @param {AbortSignal} signal
 * @returns {Promise<void>}
 */
async function updateWait(kept, signal) {
  const now = await get(`/v1/requests/${kept.nonce}`, { signal }).catch(() => undefined);
  kept.wait = now?.wait ?? kept.wait;
}
