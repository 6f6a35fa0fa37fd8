import assert from 'node:assert/strict';
import { test } from 'node:test';

import { isDue, taskLog } from '../static/tasklog.js';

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

test('an open log is only read while its page is visible', () => {
  class Node { append() {} }
  const document = { hidden: true, createElement: () => new Node(), createTextNode: () => new Node() };
  Object.assign(globalThis, { Node, document }); // each test file has its own process

  let reads = 0;
  const show = taskLog(() => new Promise(() => { reads++; }), () => {});
  const op = { upid: 'UPID:pve1', state: 'task-running' };
  show(op).ontoggle({ target: { open: true } });

  show(op);
  assert.equal(reads, 0);

  document.hidden = false;
  show(op);
  assert.equal(reads, 1);
});
