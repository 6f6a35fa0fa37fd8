// Draws the state machine of an operation, with the path that one operation has taken.

import { element } from './element.js';

/** @typedef {import('./events.js').OpEvent} OpEvent */

const failedClean = 'failed, effect none';
const boxHeight = 34;

/** The states, by their names in domain/op. A test compares them, and the arrows, with its transitions. */
export const states = [
  { name: 'absent', label: 'not started', x: 28, y: 2, width: 120, colour: 'quiet' },
  { name: 'started', x: 28, y: 66, width: 120, colour: 'look' },
  { name: 'launching', x: 28, y: 130, width: 120, colour: 'look' },
  { name: 'task-running', x: 28, y: 194, width: 120, colour: 'look' },
  { name: 'failed', x: 2, y: 258, width: 66, colour: 'harm' },
  { name: 'succeeded', x: 78, y: 258, width: 100, colour: 'final' },
  { name: 'voided', x: 184, y: 2, width: 134, colour: 'quiet' },
  { name: failedClean, label: 'failed, no effect', x: 184, y: 66, width: 134, colour: 'harm' },
];

const heads = { down: 'm-4-6 4 6 4-6', up: 'm-4 6 4-6 4 6', left: 'm6-4-6 4 6 4', right: 'm-6-4 6 4-6 4' };

export const arrows = [
  { from: 'absent', to: 'started', line: 'M88 36V63', head: heads.down },
  { from: 'absent', to: 'voided', line: 'M148 19H181', head: heads.right },
  { from: 'started', to: 'launching', line: 'M88 100V127', head: heads.down },
  { from: 'started', to: failedClean, line: 'M148 90H181', head: heads.right },
  { from: 'launching', to: 'task-running', line: 'M88 164V191', head: heads.down },
  { from: 'launching', to: failedClean, line: 'M148 147H231V103', head: heads.up },
  { from: 'launching', to: 'failed', line: 'M28 147H13V255', head: heads.down },
  { from: 'task-running', to: 'succeeded', line: 'M128 228V255', head: heads.down },
  { from: 'task-running', to: failedClean, line: 'M148 211H271V103', head: heads.up },
  { from: 'task-running', to: 'failed', line: 'M48 228V255', head: heads.down },
  { from: failedClean, to: 'started', line: 'M184 76H151', head: heads.left },
  { from: failedClean, to: 'voided', line: 'M251 66V39', head: heads.up },
];

/** @type {Record<string, string | undefined>} */
const stateByType = {
  OpStarted: 'started', OpLaunching: 'launching', OpTaskRunning: 'task-running', OpSucceeded: 'succeeded', OpFailed: 'failed',
  OpVoided: 'voided',
};

/**
 * pathOf returns the states that events have led through. The service leaves out the oldest events of a long stream.
 * @param {OpEvent[]} events
 * @returns {string[]}
 */
export function pathOf(events) {
  const entered = events.flatMap(e => e.type === 'OpFailed' && e.data?.effect === 'none' ? failedClean : stateByType[e.type] ?? []);
  return events[0]?.revision > 0 ? entered : ['absent', ...entered];
}

/**
 * stateMachine returns the section with the drawing.
 * @param {OpEvent[]} events of a stream that isn't corrupt
 * @param {boolean} blocked whether the last attempt has failed because writ protected the target
 */
export function stateMachine(events, blocked) {
  const path = pathOf(events);
  const labels = path.map(name => states.find(s => s.name === name)?.label ?? name);

  const drawnArrows = arrows.map(({ from, to, line, head }) => {
    const taken = path.some((name, i) => name === from && path[i + 1] === to);
    return element('g', { class: taken && 'taken' }, element('path', { d: line + head }));
  });

  const drawnStates = states.map(({ name, label = name, x, y, width, colour }) => {
    const style = name === path.at(-1) ? `taken current ${blocked ? 'safe' : colour}` : path.includes(name) && 'taken';
    return element('g', { class: style },
      element('rect', { x, y, width, height: boxHeight, rx: 4 }),
      element('text', { x: x + width / 2, y: y + boxHeight / 2 }, label));
  });

  return element('section', { key: 'machine' }, element('h2', {}, 'Its path'),
    element('svg', { class: 'machine', viewBox: '0 0 320 294', role: 'img', 'aria-label': labels.join(', then ') },
      drawnArrows, drawnStates));
}
