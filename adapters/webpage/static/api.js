// The service's API. All that the page knows and does goes through here.

import { plain } from './words.js';

// A Problem is an answer that is no success, in the service's own words (RFC 9457), or that
// there was no answer: then status is 0.
export class Problem extends Error {
  constructor(body) {
    super(body.detail || body.title || 'The service gave no reason.');
    Object.assign(this, { status: 0, reason: '', errors: [], retryAfter: 0 }, body);
  }
}

// How long an answer may take, in ms. The service says how things stand after 25 s at the
// latest; what changes something may have to wait for the host.
const patience = { GET: 40_000, POST: 180_000, DELETE: 40_000 };

// get returns the parsed JSON of a response. Options are signal, which aborts the request, headers
// and patience.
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
  let until;
  return async (path, body) => {
    for (;;) {
      const began = performance.now();
      try {
        return await post(path, body, { headers: { Prefer: 'respond-async' } });
      } catch (problem) {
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

async function call(method, path, body, { signal, headers, patience: most = patience[method] } = {}) {
  const end = new AbortController();
  const stop = () => end.abort();
  const timer = setTimeout(stop, most);
  signal?.addEventListener('abort', stop, { signal: end.signal });
  if (signal?.aborted) stop();
  let answer, text;
  try {
    answer = await fetch(path, {
      method, signal: end.signal, credentials: 'same-origin', cache: 'no-store', redirect: 'error',
      headers: { Accept: 'application/json', ...headers, ...(body === undefined ? {} : { 'Content-Type': 'application/json' }) },
      body: body === undefined ? undefined : JSON.stringify(body),
    });
    text = await answer.text();
  } catch (err) {
    if (signal?.aborted) throw err;
    throw new Problem({ title: 'No answer', detail: 'The service doesn’t answer.', reason: 'no-answer' });
  } finally {
    clearTimeout(timer);
    stop();
  }
  if (answer.ok) return text;
  throw new Problem({
    title: answer.statusText, detail: `The service answered ${answer.status}.`, ...json(text), status: answer.status,
    retryAfter: Number(answer.headers.get('Retry-After')) || 0,
  });
}

function json(text) {
  try {
    return text.trim() === '' ? undefined : JSON.parse(text);
  } catch {
    return undefined; // of a proxy, maybe
  }
}

// textOf says in whole sentences what went wrong: the service's words, and which fields are
// invalid. A problem with an intent already names its field.
export function textOf(problem) {
  const fields = (problem.errors ?? []).map(({ location, message }) =>
    [location.replace(/^body\.(intent\..*)?|^path\..*/, ''), message].filter(Boolean).join(': '));
  const text = fields.length > 0 ? fields.join('; ') : plain(problem.message);
  return `${text.slice(0, 1).toUpperCase()}${text.slice(1)}${/[.!?]$/.test(text) ? '' : '.'}`;
}
