// The service's API. All that the page knows and does goes through here.

import { inPageWords } from './phrases.js';
import { capital, plain } from './words.js';

// A Problem is an answer that is no success, in the service's own words (RFC 9457), or that
// there was no answer: then status is 0.
export class Problem extends Error {
  constructor(body) {
    super(body.detail || body.title || 'The service gave no reason.');
    Object.assign(this, { status: 0, reason: '', errors: [], retryAfter: 0 }, body);
  }
}

/**
 * Failure is what a call throws. Other errors lack these members, so comparing their status with a number yields false.
 * @typedef {Problem & {status: number, reason: string, retryAfter: number, halted?: boolean, damaged?: boolean, lasting?: boolean}} Failure
 */

// How long an answer may take, in ms. The service says how things stand after 25 s at the
// latest; what changes something may have to wait for the host.
const patience = { GET: 40_000, POST: 180_000, DELETE: 40_000 };

// A read that takes longer than this makes the page check whether the service answers at all. That check has its own limit.
const usualTime = 3_000, probePatience = 5_000; // ms

/**
 * tab connects the calls with the frame of the page.
 * @type {{caller: string, onSignedOut: () => void, onSilence: (problem: Problem) => void}} caller is the name that this tab shows, if
 *   a person has signed in. The service refuses calls once the browser's cookie belongs to another person.
 */
export const tab = { caller: '', onSignedOut() {}, onSilence() {} };

// get returns the parsed JSON of a response. Options are signal, which aborts the request, headers,
// patience, and usual, which is how long a healthy service may take.
export const get = async (path, options) => json(await call('GET', path, undefined, options));

// getText is get for answers that are no JSON.
export const getText = (path, options) => call('GET', path, undefined, options);

// post sends a request once: only its caller knows what a lost response means.
export const post = async (path, body, options) => json(await call('POST', path, body, options));

/**
 * insisting returns a post for one click that says no. While the service is busy or its ledger is unavailable, it repeats its requests
 * for a minute in all, even after the reader has left the view.
 * The service answers as soon as the cancellation is on record, so that the next one doesn't wait for the host.
 * @param {(warning: string) => void} warn gets a text for the reader at the first failure
 * @returns {(path: string, body: object) => Promise<any>}
 */
export function insisting(warn) {
  const pause = 1000;
  const { caller } = tab; // a click never continues as another person
  let until;
  return async (path, body) => {
    for (;;) {
      const began = performance.now();
      try {
        return await post(path, body, { caller, headers: { Prefer: 'respond-async' } });
      } catch (thrown) {
        const problem = /** @type {Failure} */ (thrown);
        const mayPass = ['unavailable', 'busy', 'rate-limited'].includes(problem.reason);
        if (!mayPass || problem.halted || problem.damaged || problem.lasting) throw problem;
        if (!until) warn(`${textOf(problem)} Trying again for up to a minute.`);
        until ??= began + 60_000;
        const now = performance.now();
        if (until - now <= pause + now - began) throw problem;
        await new Promise(resolve => setTimeout(resolve, pause));
      }
    }
  };
}

export const remove = async (path, options) => json(await call('DELETE', path, undefined, options));

/**
 * @param {keyof typeof patience} method
 * @param {string} path
 * @param {object | undefined} body
 * @param {{signal?: AbortSignal, headers?: Record<string, string>, patience?: number, usual?: number, caller?: string}} [options]
 */
async function call(method, path, body, options = {}) {
  const { signal, headers, patience: most = patience[method], usual = usualTime, caller = tab.caller } = options;
  const end = new AbortController();
  const stop = () => end.abort();
  const timer = setTimeout(stop, most), overdue = setTimeout(probe, usual);
  signal?.addEventListener('abort', stop, { signal: end.signal });
  if (signal?.aborted) stop();
  let answer, text;
  try {
    answer = await fetch(path, {
      method, signal: end.signal, credentials: 'same-origin', cache: 'no-store', redirect: 'error',
      headers: {
        Accept: 'application/json',
        ...caller && { 'Writ-Shown-Caller': caller },
        ...body !== undefined && { 'Content-Type': 'application/json' },
        ...headers,
      },
      body: body === undefined ? undefined : JSON.stringify(body),
    });
    text = await answer.text();
  } catch (err) {
    if (signal?.aborted) throw err;
    throw new Problem({ title: 'No answer', detail: 'The service doesn’t answer.', reason: 'no-answer' });
  } finally {
    clearTimeout(timer);
    clearTimeout(overdue);
    stop();
  }
  answers++;
  if (answer.ok) return text;

  const isSignIn = method === 'POST' && path.startsWith('/v1/session');
  const isSignedOut = answer.status === 401 && !isSignIn;
  if (isSignedOut && caller && caller === tab.caller) tab.onSignedOut();
  throw new Problem({
    title: answer.statusText, detail: `The service answered ${answer.status}.`, ...json(text), status: answer.status,
    retryAfter: Number(answer.headers.get('Retry-After')) || 0,
    ...isSignedOut && { detail: 'This tab isn’t signed in.' }, // the service's words are for programs
  });
}

let answers = 0, probing = false;

// probe tells a service that hangs from a call that is only slow, such as one that waits for the host.
async function probe() {
  if (probing) return;
  probing = true;
  const before = answers;
  await call('GET', '/healthz', undefined, { patience: probePatience }).catch(problem => {
    if (answers === before) tab.onSilence(problem);
  });
  probing = false;
}

function json(text) {
  try {
    return text.trim() === '' ? undefined : JSON.parse(text);
  } catch {
    return undefined; // of a proxy, maybe
  }
}

// The names under which the page's forms ask for the API's fields. Messages about other fields speak for themselves.
const labels = {
  reason: 'Reason', valid_for: 'Expires after', in: 'In how many days', role: 'Role that approves', search: 'Search', vmid: 'Number',
};

/** @param {{location: string, message: string}} error */
function fieldText({ location, message }) {
  const [, field] = /^(?:body|query)\.(?:document\.)?(\w+)$|^document\.(\w+)$/.exec(location)?.filter(Boolean) ?? [];
  return [labels[field], inPageWords(message)].filter(Boolean).join(': ');
}

// textOf says in whole sentences what went wrong: the service's words, and which fields are
// invalid. If the text begins with the given name, that keeps its spelling.
export function textOf(problem, name = '') {
  const fields = (problem.errors ?? []).map(fieldText);
  const text = fields.length > 0 ? fields.join('; ') : plain(inPageWords(problem.message));
  const remedy = problem.remedy === 'shut-down' ? ' Or tick “Shut it down first”.' : '';
  return `${capital(text, name)}${/[.!?]$/.test(text) ? '' : '.'}${remedy}`;
}
