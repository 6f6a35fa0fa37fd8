import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { byAttempt, durationText, timing } from '../static/attempts.js';
import { arrows, pathOf, states } from '../static/machine.js';

const { machine } = JSON.parse(readFileSync('known.json', 'utf8'));

test('the drawing has exactly the states and transitions of domain/op', () => {
  const names = list => list.filter(t => t.from !== t.to).map(t => `${t.from} > ${t.to}`).sort();
  assert.deepEqual(states.map(s => s.name).sort(), [...machine.states].sort());
  assert.deepEqual(names(arrows), names(machine.transitions));
});

test('each arrow connects the boxes of its states', () => {
  const stateAt = ({ H, V }) => states.find(s => H >= s.x - 3 && H <= s.x + s.width + 3 && V >= s.y - 3 && V <= s.y + 37)?.name;
  for (const { from, to, line } of arrows) {
    const [H, V] = line.match(/\d+/g).map(Number);
    const moves = [...line.matchAll(/([HV])(\d+)/g)].map(([, axis, n]) => [axis, Number(n)]);
    assert.deepEqual([stateAt({ H, V }), stateAt({ H, V, ...Object.fromEntries(moves) })], [from, to]);
  }
});

test('each event leads to the same state as in domain/op', () => {
  for (const { from, on, to } of machine.transitions) {
    const [type, effect = 'partial'] = on.split(', effect ');
    assert.deepEqual(pathOf([{ revision: 7, type, data: { effect } }]), from === to ? [] : [to], on);
  }
});

test('an unreadable event stays with its attempt, and a void has none', () => {
  const events = [['OpFailed', 3], ['OpStarted', 4], ['OpLaunching'], ['OpFailed', 4], ['OpVoided', 4]]
    .map(([type, attempt]) => ({ type, data: attempt && { attempt } }));
  assert.deepEqual(byAttempt(events).map(g => [g.number, g.events.length]), [[3, 1], [4, 3], [0, 1]]);
});

test('durations round into the next unit', () => {
  const texts = [0, 999, 2340, 59_990, 245_000, 3_599_900].map(ms => durationText(ms).replaceAll('\u00a0', ' '));
  assert.deepEqual(texts, ['0 ms', '999 ms', '2.3 s', '1 min 0 s', '4 min 5 s', '1 h 0 min']);
});

test('an attempt says if it was finished in a later term', () => {
  const event = (type, epoch) => ({ type, at: '2026-11-23T09:00:00Z', data: { agent: 'lab', epoch } });
  const recovered = [1, 2, 0].map(epoch => timing([event('OpStarted', 1), event('OpFailed', epoch)]).includes('restart'));
  assert.deepEqual(recovered, [false, true, false]);
});
