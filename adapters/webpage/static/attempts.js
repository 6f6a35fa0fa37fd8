// Groups the story of an operation by attempt.

import { element } from './element.js';
import { lateNoText } from './lateno.js';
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
export function timing(events) {
  const start = events.find(e => e.type === 'OpStarted');
  const end = events.find(e => e.type === 'OpSucceeded' || e.type === 'OpFailed');
  if (!start) return 'duration unknown';
  if (!end) return ['began ', time(start.at)];

  const took = `took ${durationText(Date.parse(end.at) - Date.parse(start.at))}`;
  const epoch = end.data?.epoch ?? 0; // a standby's void has none
  const recovered = epoch > 0 && (epoch > (start.data?.epoch ?? epoch) || end.data?.agent !== start.data?.agent);
  return recovered ? `${took}, and was finished after a restart or takeover` : took;
}

/**
 * addLateNo inserts a no after the last line that isn't newer.
 * @param {{at: string, key?: string, text?: string, colour?: string}[][]} groups the lines of each attempt
 * @param {import('./lateno.js').LateNo} no
 */
function addLateNo(groups, no) {
  /** @param {{at: string}} line */
  const isEarlier = line => Date.parse(line.at) <= Date.parse(no.at);

  const lines = groups.findLast(group => group.some(isEarlier)) ?? groups[0];
  lines?.splice(lines.findLastIndex(isEarlier) + 1, 0, { at: no.at, key: `no ${no.by}`, text: lateNoText(no), colour: 'look' });
}

/**
 * storyByAttempt shows what has led to an operation, and then each of its attempts.
 * @param {{at: string}[]} before the lines of its request
 * @param {OpEvent[]} events
 * @param {string} end how it has ended, as accountOf says
 * @param {import('./lateno.js').LateNo[]} [noes]
 * @param {string} [name] its guest's
 */
export function storyByAttempt(before, events, end, noes = [], name = '') {
  const days = new Set([...before, ...events, ...noes].map(({ at }) => dayText(new Date(at))));
  const dated = days.size > 1;

  const groups = byAttempt(events);
  const lines = groups.map(group => storyOf(group.events, end, name));
  for (const no of noes) addLateNo(lines, no);

  const attempts = groups.map(({ number, events: own }, i) => element('div', { key: `from ${own[0].revision}`, class: 'attempt' },
    number > 0 && element('h3', {}, `Attempt ${number} `, element('small', {}, timing(own))),
    story(lines[i], dated)));
  return [story(before, dated), attempts];
}
