// The page reads these texts as the service writes them: known.written comes from the Go code.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import * as phrases from '../static/phrases.js';

const { written } = JSON.parse(readFileSync(new URL('../known.json', import.meta.url)));

test('the obstacles that the service writes', () => {
  const all = phrases.obstaclesIn(written.message), fields = is => all.filter(is).map(o => o.field);
  assert.deepEqual(fields(phrases.isUnexpected), ['expect.name', 'expect.smbios_uuid']);
  assert.deepEqual(fields(phrases.isAnotherGuest), ['expect.smbios_uuid']);
  assert.deepEqual(fields(phrases.isStillRunning), ['status']);
  assert.deepEqual(fields(phrases.isInUse), ['users']);
  assert.deepEqual(written.obstacles.map(phrases.decodeObstacle).map(phrases.differenceOf).filter(Boolean), [
    { member: 'name', signed: 'web-1', found: 'db-1' }, { member: 'smbios_uuid', signed: 'a', found: 'b' },
  ]);
});

test('only the field says what an obstacle is about', () => {
  const lock = phrases.decodeObstacle('lock: users: expect.name: the guest is running');
  for (const is of [phrases.isUnexpected, phrases.isAnotherGuest, phrases.isStillRunning, phrases.isInUse]) assert.equal(is(lock), false);
  assert.equal(phrases.isAnotherGuest(phrases.decodeObstacle('expect.writ_id: any words')), true);
});

test('the phrases that the service writes', () => {
  for (const note of written.ownerUnknown) assert.equal(phrases.isOwnerUnknown({ note: `any words; ${note}` }), true);
  assert.equal(phrases.missingIn({ note: `${written.without}scsi1; any words` }), 'scsi1');
  assert.deepEqual([written.service, 'alice', '(ops)@pve'].map(phrases.isCaller), [false, true, true]);
});
