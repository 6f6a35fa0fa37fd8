import assert from 'node:assert/strict';
import { test } from 'node:test';

import { repeatedReason } from '../static/stay.js';

test('a repeated reason is marked once', () => {
  assert.equal(repeatedReason('retired'), 'Requested again: retired');
  assert.equal(repeatedReason('Requested again: retired'), 'Requested again: retired');
});

test('the longest reason is shortened, and keeps its mark', () => {
  const reason = repeatedReason('ä'.repeat(512));
  assert.match(reason, /^Requested again: ä+…$/);
  assert.ok(Buffer.byteLength(reason) <= 1024);
});
