// Times in the reader's time zone and in words. The exact instant is in the element's datetime and title.

import { element } from './element.js';

const minute = 60_000, hour = 60 * minute, day = 24 * hour;
const format = options => new Intl.DateTimeFormat('en-GB', options);
const clock = format({ hour: '2-digit', minute: '2-digit' });
const seconds = format({ hour: '2-digit', minute: '2-digit', second: '2-digit' });
const date = format({ day: 'numeric', month: 'long' });
const dateOfYear = format({ day: 'numeric', month: 'long', year: 'numeric' });
const exact = format({
  day: 'numeric', month: 'long', year: 'numeric', hour: '2-digit', minute: '2-digit', second: '2-digit', timeZoneName: 'short',
});

// A number and its unit, or a day and its month, stay on one line.
const space = '\u00a0';
const dated = text => text.replace(' ', space);

/** @type {[number, string][]} */
const spans = [[day, 'day'], [hour, 'hour'], [minute, 'minute']];

// spanText returns a length of time in its largest unit: '4 minutes'.
export function spanText(ms) {
  for (const [length, name] of spans) {
    const n = Math.floor(ms / length);
    if (n >= 1) return `${n}${space}${name}${n === 1 ? '' : 's'}`;
  }
  return 'less than a minute';
}

// relativeText returns how far away a time is: 'in 56 minutes', '4 minutes ago', 'just now'. Days in the future are counted as
// on a calendar.
export function relativeText(at, now = Date.now()) {
  const ms = at - now;
  if (Math.abs(ms) < minute) return ms > 0 ? 'in less than a minute' : 'just now';
  if (ms <= 0) return `${spanText(-ms)} ago`;
  return `in ${spanText(ms > day - minute ? Math.max(daysBetween(new Date(now), new Date(at)), 1) * day : ms)}`;
}

// dayText names the day of a time: 'Today', '21 December'.
export function dayText(at, now = new Date()) {
  const days = daysBetween(now, at);
  if (days === 0) return 'Today';
  if (days === -1) return 'Yesterday';
  if (days === 1) return 'Tomorrow';
  return dated((Math.abs(days) < 300 ? date : dateOfYear).format(at));
}

// byDay groups things by the day on which they happened, in their order: [['Today', […]], …].
export function byDay(things, at) {
  const days = new Map();
  for (const thing of things) {
    const name = dayText(new Date(at(thing)));
    days.set(name, [...days.get(name) ?? [], thing]);
  }
  return [...days];
}

const midnight = at => new Date(at.getFullYear(), at.getMonth(), at.getDate());
const daysBetween = (from, to) => Math.round((midnight(to).getTime() - midnight(from).getTime()) / day);

// instantText returns an instant to the second, and names the reader's zone: '22 December 2026, 16:17:13 CET'.
export const instantText = instant => dated(exact.format(new Date(instant)).replace(' at ', ', ')).replace(/ (?=\S+$)/, space);

// withReadersTimes converts the times in a recorded text. The names of backups contain times, too, and must stay as they are.
export const withReadersTimes = text =>
  text.replace(/(^|[ (])(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d(?:\.\d+)?)(?:Z| UTC)/g,
    (all, before, day, clock) => Number.isNaN(Date.parse(`${day}T${clock}Z`)) ? all : before + instantText(`${day}T${clock}Z`));

const shown = {
  relative: at => relativeText(at),
  clock: at => clock.format(at),
  seconds: at => seconds.format(at),
  day: at => dayText(at),
  on: at => dayText(at).replace(/^[TY]/, c => c.toLowerCase()).replace(/^\d/, 'on $&'),
  moment: at => `${dayText(at)} at ${clock.format(at)}`,
  within: at => `${dayText(at).replace(/^[TY]/, c => c.toLowerCase())} at ${clock.format(at)}`, // a sentence
};

// momentText returns a time for a sentence: 'on 22 December at 16:17'.
export const momentText = instant => `${shown.on(new Date(instant))} at ${clock.format(new Date(instant))}`;

// time shows an instant in one of these forms, and keeps it true as time goes by.
export function time(instant, as = 'relative') {
  const at = new Date(instant);
  return element('time', {
    datetime: at.toISOString(), title: `${at.toISOString().replace('T', ' ').replace('Z', '')} UTC`, 'data-as': as,
  }, shown[as](at));
}

// keepTrue updates all times on the page while it is visible.
export function keepTrue() {
  setInterval(() => {
    if (document.hidden) return;
    for (const t of /** @type {NodeListOf<HTMLTimeElement>} */ (document.querySelectorAll('time[data-as]'))) {
      const text = shown[/** @type {keyof typeof shown} */ (t.dataset.as)](new Date(t.dateTime));
      if (t.textContent !== text) /** @type {Text} */ (t.firstChild).data = text;
    }
  }, 5_000);
}
