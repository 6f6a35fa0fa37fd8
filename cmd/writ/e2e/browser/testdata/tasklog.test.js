import assert from 'node:assert/strict';
import { test } from 'node:test';

import { isDue } from '../static/tasklog.js';

test('an open log is read every five seconds, and once at the end of its task', () => {
  const read = { isOpen: true, readAt: 0 };
  for (const [name, log, isRunning, now, want] of [
    ['closed', {}, true, 0, false],
    ['just opened', { isOpen: true }, true, 0, true],
    ['too soon', read, true, 4999, false],
    ['after five seconds', read, true, 5000, true],
    ['during a read', { ...read, isReading: true }, false, 9000, false],
    ['at the end', read, false, 1, true],
    ['after the end', { ...read, isFinal: true }, false, 9000, false],
  ]) assert.equal(isDue(log, isRunning, now), want, name);
});
