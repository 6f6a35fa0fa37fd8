// Keeps a view up to date while the page is visible.

import { get } from './api.js';

// Some things change without an event, such as what recovery has found out so far. So a view
// is drawn again after a while in any case, and sooner if it shows something that moves.
const calm = 60_000, moving = 5_000; // ms

const soonest = 1_000, latest = 30_000; // between two looks, and after failures

const longestPoll = 27_000; // ms. The service answers /v1/changes after 25 s.

// If a look takes long, as it can with many operations, the next pause is so many times as long.
const rest = 4;

let cursor = ''; // how far the record was when it was last asked

// oneAtATime returns a function that calls `read` only after its previous call has ended, so that a late answer can't replace a newer one.
// Callers that wait meanwhile share the next call.
export function oneAtATime(read) {
  let previous = Promise.resolve(), waiting;
  return () => {
    waiting ??= previous.then(() => {
      waiting = undefined;
      return read();
    });
    previous = waiting.catch(() => {}); // its callers get the error
    return waiting;
  };
}

// follow calls look now, and again whenever the record has changed, until signal ends it. It
// returns after the first look, or throws its error. look returns whether anything is in progress.
// lost gets later errors, and null whenever the view is known to be current. With `gateway`, changes that pass the gateway count too.
export async function follow(look, signal, lost, { gateway = false } = {}) {
  let seen, took, moves = await timed();
  lost(null);
  keepLooking();

  async function timed() {
    const began = Date.now();
    const found = await look();
    seen = Date.now();
    took = seen - began;
    return found;
  }

  async function keepLooking() {
    for (let failures = 0; !signal.aborted;) {
      try {
        // After a failure it looks at once, so that a warning disappears with its cause.
        const changed = failures > 0 || await change(moves ? moving : calm, signal, () => lost(null), gateway);
        const due = changed || Date.now() - seen >= (moves ? moving : calm);
        if (signal.aborted || document.hidden || !due) continue;
        // On a busy service a view is drawn each second, and no more often.
        await pause(Math.max(soonest, rest * took) - (Date.now() - seen), signal);
        if (signal.aborted || document.hidden) continue;
        moves = await timed();
        failures = 0;
        lost(null);
      } catch (problem) {
        if (signal.aborted) return;
        failures++;
        // Single failures aren't shown.
        if (failures > 1) lost(problem);
        // Not all at the same moment, after the service has been away.
        const wait = Math.min(soonest * 2 ** (failures - 1), latest) * (0.75 + Math.random() / 2);
        await pause(Math.max(wait, /** @type {import('./api.js').Failure} */ (problem).retryAfter * 1000 || 0), signal);
      }
    }
  }
}

// change waits until the record has changed, but no longer than most. A hidden page sends no
// requests, and becoming visible counts as a change. It calls `answered` if the service has answered.
async function change(most, signal, answered, gateway) {
  if (document.hidden) {
    await new Promise(resolve => {
      document.addEventListener('visibilitychange', resolve, { once: true });
      signal.addEventListener('abort', resolve, { once: true });
    });
    return true;
  }
  const wait = new AbortController();
  const stop = () => wait.abort();
  const timer = setTimeout(stop, most);
  document.addEventListener('visibilitychange', stop, { signal: wait.signal });
  signal.addEventListener('abort', stop, { signal: wait.signal });
  try {
    const before = cursor;
    const path = `/v1/changes?${new URLSearchParams({ ...cursor && { after: cursor }, ...gateway && { gateway } })}`;
    const answer = await get(path, { signal: wait.signal, usual: longestPoll });
    answered();
    cursor = answer.cursor;
    return cursor !== before;
  } catch (problem) {
    if (wait.signal.aborted) return false;
    throw problem;
  } finally {
    clearTimeout(timer);
    stop();
  }
}

// pause waits, and no longer once the network or the reader is back.
export async function pause(ms, signal) {
  if (ms <= 0 || signal.aborted) return;
  const end = new AbortController();
  const over = new Promise(resolve => end.signal.addEventListener('abort', resolve));
  const stop = () => end.abort();
  const timer = setTimeout(stop, ms);
  addEventListener('online', stop, { signal: end.signal });
  document.addEventListener('visibilitychange', () => document.hidden || stop(), { signal: end.signal });
  signal.addEventListener('abort', stop, { signal: end.signal });
  await over;
  clearTimeout(timer);
}
