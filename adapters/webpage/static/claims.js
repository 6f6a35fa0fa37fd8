// What people can say about an operation whose outcome is unknown, and what they have signed so far.

import { fromBase64 } from './order/bytes.js';
import { readResolution } from './order/document.js';

/** @type {Record<string, {verdict: string, text: string, short: string}>} by effect */
export const claims = {
  none: { verdict: 'failed', text: 'Nothing was changed, and the operation can do nothing more', short: 'nothing was changed' },
  done: { verdict: 'succeeded', text: 'It was done completely', short: 'it was done' },
  partial: { verdict: 'failed', text: 'It was done in part', short: 'it was done in part' },
  unknown: { verdict: 'failed', text: 'No one can tell any more what was done', short: 'no one can tell' },
};

/**
 * @typedef {{envelope: string, signed_by: string[], needed: number, missing?: string, may_sign: string[]}} Resolution
 * @typedef {Omit<Resolution, 'envelope'> & {envelope: {payload: string}, effect: string, reason: string}} Answer
 */

/**
 * signedAnswers returns the stored resolutions of an operation in the recovery queue, each with what it says.
 * @param {{resolutions?: Resolution[]}} [item]
 * @returns {Answer[]}
 */
export const signedAnswers = item => (item?.resolutions ?? []).map(resolution => {
  const envelope = JSON.parse(atob(resolution.envelope));
  const { effect, reason } = readResolution(fromBase64(envelope.payload));
  return { ...resolution, envelope, effect, reason };
});

/** @param {Answer[]} answers */
export const disagree = answers => new Set(answers.map(a => a.effect)).size > 1;
