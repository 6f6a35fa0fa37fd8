// Shows the service's advice about an operation in flight. The page adds no guesses of its own.

import { element } from './element.js';
import { momentText } from './time.js';

/**
 * @typedef {{effect: string, refusal?: string, warning?: string, advised?: boolean}} AnswerOption
 * @typedef {{why: string, ends: string, outlook: string, next?: string, since?: string, answers: AnswerOption[]}} Advice
 * @typedef {{advice?: Advice, indeterminate?: boolean, corrupt?: string, waits_for?: string}} Advised the past may have no advice
 */

/**
 * whyInFlight returns a sentence. It may begin with a node's name, so that isn't capitalised.
 * @param {Advised} op
 */
export function whyInFlight({ advice, waits_for: waitsFor }) {
  if (!advice) return `Waiting for ${waitsFor}.`;
  return `${advice.why.replace(/^(the|this|its?) /, word => word[0].toUpperCase() + word.slice(1))}.`;
}

/** @param {Advised} op */
export function needsPeople({ advice, indeterminate, corrupt }) {
  if (!advice || advice.ends === 'unknown') return Boolean(indeterminate || corrupt);
  return advice.ends !== 'itself';
}

/**
 * optionOf returns what the advice says about an answer.
 * @param {Advised} op
 * @param {string} effect
 * @returns {AnswerOption}
 */
export const optionOf = ({ advice }, effect) => advice?.answers.find(option => option.effect === effect) ?? { effect };

/**
 * nextStep shows whether the operation needs people, and what they should do.
 * @param {Advised} op
 */
export function nextStep({ advice }) {
  if (!advice) return [];
  const parts = (advice.next ?? 'You don’t need to do anything.').split('`');
  return [
    element('p', { key: 'outlook' }, advice.outlook, advice.since ? ` The leader recorded that ${momentText(advice.since)}.` : ''),
    element('p', { key: 'next' }, parts.map((part, i) => i % 2 === 1 ? element('code', {}, part) : part)),
  ];
}
