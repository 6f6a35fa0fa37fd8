// Groups the story of an operation by attempt.

import { element } from './element.js';
import { story, storyOf } from './story.js';
import { dayText, time } from './time.js';

/** @typedef {import('./events.js').OpEvent} OpEvent */

/**
 * byAttempt groups consecutive events. OpVoided belongs to no attempt, and gets the number 0.
 * @param {OpEvent[]} events
 */
export function byAttempt(events) {
  /** @type {{number: number, events: OpEvent[]}[]} */
  const groups = [];
  for (const event of events) {
    const last = groups.at(-1);
    const number = event.type === 'OpVoided' ? 0 : event.data?.attempt ?? last?.number ?? 0;
    if (last && last.number === number) last.events.push(event);
    else groups.push({ number, events: [event] });
  }
  return groups;
}

/**
 * durationText returns a duration such as "840 ms", "2.3 s" or "4 min 5 s".
 * @param {number} ms
 */
export function durationText(ms) {
  const seconds = Math.round(ms / 1000);
  const minutes = Math.floor(seconds / 60);
  if (ms < 1000) return `${ms}\u00a0ms`;
  if (minutes === 0) return `${(ms / 1000).toFixed(1)}\u00a0s`;
  if (minutes < 60) return `${minutes}\u00a0min ${seconds % 60}\u00a0s`;
  return `${Math.floor(minutes / 60)}\u00a0h ${minutes % 60}\u00a0min`;
}

/** @param {OpEvent[]} events of one attempt */
function timing(events) {
  const start = events.find(e => e.type === 'OpStarted');
  const end = events.find(e => e.type === 'OpSucceeded' || e.type === 'OpFailed');
  if (!start) return 'duration unknown';
  if (!end) return ['began ', time(start.at)];
  return `took ${durationText(Date.parse(end.at) - Date.parse(start.at))}`;
}

/**
 * storyByAttempt shows what has led to an operation, and then each of its attempts.
 * @param {{at: string}[]} before the lines of its request
 * @param {OpEvent[]} events
 * @param {boolean} kept whether its end has kept a guest
 */
export function storyByAttempt(before, events, kept) {
  const days = new Set([...before, ...events].map(({ at }) => dayText(new Date(at))));
  const dated = days.size > 1;

  const attempts = byAttempt(events).map(({ number, events: own }) => element('div', { key: `from ${own[0].revision}`, class: 'attempt' },
    number > 0 && element('h3', {}, `Attempt ${number} `, element('small', {}, timing(own))),
    story(storyOf(own, kept), dated)));
  return [story(before, dated), attempts];
}
