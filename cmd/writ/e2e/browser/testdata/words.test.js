import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import test from 'node:test';

import { accountOf } from '../static/account.js';
import { textOf } from '../static/api.js';
import { fateOfAll } from '../static/views/bin.js';
import { newestEndFirst, newsOf } from '../static/views/now.js';
import { noticesOf } from '../static/views/record.js';
import { answerText, changeText, settingsText } from '../static/changes.js';
import { addressWarnings, backupOf, backupWarning, pruneWarnings, trafficText } from '../static/facts.js';
import { keptText, resultLines, rotationWarning, summaryText, toolsWarning } from '../static/keepresult.js';
import { oneAtATime } from '../static/live.js';
import { toldOnce } from '../static/once.js';
import { expectationWords, totalSize } from '../static/order/words.js';
import { missingIn, partsOfReason } from '../static/phrases.js';
import { outsideText } from '../static/rows.js';
import { burstsOf, earlierDecisions, isLeaving, missingText, objections } from '../static/stay.js';
import { storyOf } from '../static/story.js';
import { dayText, relativeText } from '../static/time.js';
import { askerText, fullStop, countText, interruptionOf, listText, obstacleOf, orderText, questionText, comingDay, fateText, signersText } from '../static/words.js';

const known = JSON.parse(readFileSync(new URL('../known.json', import.meta.url)));
const vm = { target: { node: 'pve1', guest: { type: 'qemu', vmid: 105 } }, name: 'web-3' };
const ended = (outcome, more) => ({ phase: 'ended', outcome, ...more });
const failed = (effect, why, failure) => ended('failed', { effect, why, failure: { why, ...failure } });

test('every class has words', () => {
  for (const name of known.classes) {
    const op = { ...vm, class: name }, done = accountOf({ ...op, status: ended('succeeded') });
    for (const text of [orderText(op), questionText(op), done.headline, done.word, accountOf({ ...op, status: failed('none') }).headline]) {
      assert.ok(!text.includes(name) && !/undefined|null/.test(text), `${name}: ${text}`);
    }
  }
});

test('lists name a tool, and not its user on the host', () => {
  const asked = (caller, kind = 'tool') => askerText({ asked_by: caller, requested_by: 'tf', origin: { kind } });
  assert.equal(asked('terraform'), 'terraform');
  assert.equal(asked('tf@pve!ci'), 'tf');
  assert.equal(asked('portal', 'other'), 'tf');
});

test('each outcome of an order has its words', () => {
  const destroy = { ...vm, class: 'guest-destroy' };
  const back = { ...vm, class: 'snapshot-rollback', params: { snapshot: 'before' } };
  const cut = { class: 'snapshot-delete', target: { node: 'pve1', guest: { type: 'lxc', vmid: 200 } }, params: { snapshot: 'old' } };
  const blocked = why => failed('none', why, { kind: 'precondition', differed: true });
  const otherName = 'expect.name: signed for "web-3", the host has "payments-db"', otherID = 'expect.smbios_uuid: signed for "a", the host has "b"';
  const locked = failed('none', 'lock: the guest is locked (backup): wait until the task that holds the lock has ended', { kind: 'precondition' });
  const standing = { standing_order: '5c0e71d4', approved_by: ['bob', 'carol'] };

  for (const [op, status, ...want] of [
    [destroy, ended('succeeded', { approved_by: ['bob'] }), 'web-3 was destroyed', 'Destroyed', 'It was approved by bob.'],
    [destroy, ended('succeeded', standing), 'web-3 was destroyed', 'Destroyed', 'It was done under bob and carol’s standing order.'],
    [destroy, ended('succeeded', { why: 'the host did not restore lxc.cap.drop' }), 'web-3 was destroyed', 'Destroyed', 'The host did not restore lxc.cap.drop.'],
    [destroy, failed('none', 'the host says no'), 'web-3 was not destroyed', 'Failed', 'The host says no. Nothing was changed.'],
    [destroy, failed('partial', 'the cluster is not quorate'), 'web-3 was only partly destroyed', 'Failed', 'The cluster has no quorum.'],
    [destroy, { ...failed('unknown', 'settled: it burned'), settled_by: ['dave'] }, 'web-3 may have been destroyed', 'Unknown', 'dave settled it.'],
    [destroy, { phase: 'running', waits_for: 'task' }, 'web-3 is being destroyed', 'Running', ''],
    [destroy, { phase: 'running', waits_for: 'settlement' }, 'web-3 may have been destroyed', 'Unknown', ''],
    [destroy, { phase: 'waiting', failure: { kind: 'interrupted' } }, 'web-3 was not destroyed yet', 'Waiting', ''],
    [destroy, blocked(`${otherName}; ${otherID}`), 'payments-db was spared', 'Blocked', 'The request was for web-3, which had this number before.'],
    [destroy, blocked(otherID), 'web-3 was spared', 'Blocked', 'The request was for an earlier web-3, which had this number before.'],
    [destroy, blocked(otherName), 'payments-db was spared', 'Blocked', 'It had changed since people approved it. Nothing was done.'],
    [back, locked, 'web-3 was not rolled back to “before”', 'Failed', 'It was locked. Nothing was changed.'],
    [back, ended('succeeded'), 'web-3 was rolled back to “before”', 'Rolled back', ''],
    [cut, ended('succeeded'), 'Snapshot “old” of container 200 was deleted', 'Deleted', ''],
    [destroy, ended('declined', { ended_by: 'bob', why: 'Wrong machine' }), 'Destroy web-3: the request was declined', 'Declined', 'bob declined it: “Wrong machine”.'],
    [destroy, ended('declined', { ...standing, ended_by: 'bob', why: 'no reason given' }), 'Destroy web-3: the request was declined', 'Declined', 'bob declined it.'],
    [destroy, ended('kept'), 'web-3 was kept', 'Kept', ''],
    [destroy, ended('vanished', { guest: 'gone', ended_by: 'bob' }), 'bob tried to keep web-3, but it was gone', 'Gone', 'bob tried to keep it.'],
    [destroy, ended('replaced'), 'Destroy web-3: the request was replaced', 'Replaced', ''],
    [destroy, { phase: 'stranded' }, 'Destroy web-3: the request can’t run any more', 'Stranded', ''],
    [{ ...vm, class: 'guest-set-aside' }, ended('succeeded'), 'web-3 was put into the recycle bin', 'Recycle bin', ''],
    [{ ...vm, class: 'guest-set-aside' }, failed('none', '', { recalled: true }), 'Into the recycle bin web-3: the request has ended', 'Ended', ''],
    [{ ...vm, class: 'guest-keep' }, ended('succeeded'), 'web-3 was kept', 'Kept', 'It has left the recycle bin.'],
  ]) {
    const { headline, word, summary } = accountOf({ ...op, state: 'submitted', why: 'of the request', ended_by: 'eve', status });
    assert.deepEqual([headline, word, summary], want);
  }
  assert.equal(orderText(back), 'Roll back web-3 to “before”');
  assert.equal(questionText(destroy), 'Was web-3 destroyed?');
});

test('without a whole status, the page names no one, and guesses no outcome', () => {
  for (const status of [undefined, { phase: 'running', incomplete: true }]) {
    const account = accountOf({ ...vm, class: 'guest-destroy', state: 'succeeded', ended_by: 'eve', detail: 'why not', status });
    assert.deepEqual([account.word, account.summary], ['Unknown', '']);
  }
});

test('the recycle bin only names a condition that holds for every guest', () => {
  const covered = { wait: { state: 'waiting' }, status: {} }, unapproved = { ...covered, status: { waits_for: 'approval' } };
  assert.match(fateOfAll([unapproved, unapproved]), /^Once approved, each/);
  assert.match(fateOfAll([covered, unapproved]), /^One is destroyed .* One lacks approval\.$/);

  const due = { ...covered, size: 2 ** 30 }, stranded = { ...due, status: { phase: 'stranded' } };
  assert.match(fateOfAll([due, due, stranded]), /^Two are .* frees 2.GiB in all\. One is stranded\.$/);
});

test('the same trouble is told once, and another one separately', () => {
  const told = (vmid, text) => ({ order: { nonce: `${vmid}abcdef`, name: `ci-${vmid}`, target: { guest: { vmid } } }, text });
  const down = vmid => told(vmid, `ci-${vmid}: qemu ${vmid} can’t be read.`);
  assert.deepEqual(toldOnce([down(101), told(102, 'ci-102: too late.'), down(103)]),
    ['ci-101: qemu 101 can’t be read. The same goes for ci-103.', 'ci-102: too late.']);
});

test('reads take turns, even after a failure', async () => {
  const reads = [];
  const read = oneAtATime(() => new Promise((done, fail) => reads.push({ done, fail })));
  const first = read();
  await new Promise(setImmediate);

  const [second, third] = [read(), read()];
  await new Promise(setImmediate);
  assert.equal(reads.length, 1);

  reads[0].fail(new Error('no answer'));
  await assert.rejects(first);
  await new Promise(setImmediate);
  reads[1].done('newer');
  assert.deepEqual([await second, await third, reads.length], ['newer', 'newer', 2]);
});

test('changes that passed the gateway', () => {
  const config = '/nodes/pve1/qemu/105/config';
  for (const [change, text, settings, answer] of [
    [{ method: 'PUT', path: config, name: 'web-3', outcome: 'done', params: [{ name: 'cores', value: '2', old: '2' }, { name: 'memory', value: '4096', old: '2048' }] },
      'web-3 was changed', 'memory: 2048 → 4096', 'Proxmox VE accepted it.'],
    [{ method: 'PUT', path: config, outcome: 'failed', status: 500, params: [{ name: 'cipassword' }, { name: 'delete', value: 'net0,net1' }, { name: 'net0', old: 'virtio' }] },
      'Virtual machine 105 could not be changed', 'cipassword: value not recorded, net0: virtio → removed, net1: removed', 'Proxmox VE answered with error 500. A part may be in effect.'],
    [{ method: 'POST', path: '/nodes/pve1/lxc/200/status/start', outcome: 'started', task: 'UPID:1', params: [] }, 'Proxmox VE began to start container 200', '', 'Proxmox VE runs it as a task. The task’s log there shows how it ended.'],
    [{ method: 'POST', path: '/nodes/pve1/qemu/105/snapshot', name: 'web-3', outcome: 'started', params: [] },
      'Proxmox VE began to snapshot web-3', '', 'Proxmox VE runs it as a task. The task’s log there shows how it ended.'],
    [{ method: 'POST', path: '/nodes/pve1/qemu', outcome: 'unknown', params: [{ name: 'name', value: 'web-9' }, { name: 'vmid', value: '109' }] },
      'web-9 may have been created as 109', 'name: web-9, vmid: 109', 'No answer of Proxmox VE is on record.'],
    [{ method: 'DELETE', path: '/access/users/eve@pve', outcome: 'running', params: [] }, '/access/users/eve@pve is being deleted', '', 'Proxmox VE hasn’t answered yet.'],
  ]) {
    assert.equal(changeText(change), text);
    assert.equal(settingsText(change), settings);
    assert.equal(answerText(change), answer);
  }
});

test('a keep says what it has done', () => {
  for (const [wait, text] of [
    [{ state: 'kept', why: 'it is needed' }, 'web-3 was kept.'],
    [{ state: 'kept', why: 'it is needed; its storage has lost a.yaml' }, 'web-3 was kept. Its storage has lost a.yaml.'],
    [{ state: 'leaving', why: 'it is needed; it stays protected', protected_until: '2027-01-06T09:00:00Z' }, 'web-3 was kept. It stays protected.'],
    [{ state: 'leaving', why: 'it is needed; it is locked' }, 'web-3 can’t be destroyed any more, but still has the marks of the recycle bin. It is locked.'],
    [{ state: 'leaving', why: 'it is needed; read it: Get "https://pve1:8006/api2/json/version": dial tcp 192.0.2.1:8006: connect: connection refused' },
      'web-3 can’t be destroyed any more, but still has the marks of the recycle bin. Read it: no connection (192.0.2.1:8006).'],
  ]) assert.equal(keptText(vm, wait, 'it is needed'), text);
});

test('guests that one caller removed in one night are kept together', () => {
  const removed = (nonce, by, since) => ({ nonce, removed_by: by, asked_by: 'alice', since, wait: { at: '2027-01-06T03:00:00Z' } });
  const bursts = burstsOf([
    removed('old', 'ci', '2027-01-04T02:00:00Z'), removed('a', 'ci', '2027-01-05T22:00:00Z'), removed('own', 'ben', '2027-01-06T01:00:00Z'),
    removed('b', 'ci', '2027-01-06T02:00:00Z'), removed('entering', 'ci'),
  ]);
  assert.deepEqual(bursts.map(b => [b.by, b.guests.map(g => g.nonce)]), [['ci', ['a', 'b', 'entering']]]);
});

test('approvers read earlier decisions about a guest', () => {
  assert.deepEqual(earlierDecisions(vm), []);
  const titles = earlierDecisions({ ...vm, guest_in_bin: true, kept_at: '2027-01-06T09:00:00Z' }).map(d => d.title);
  assert.deepEqual(titles, ['web-3 is in the recycle bin', 'The guest was kept before']);
  assert.deepEqual(earlierDecisions({ ...vm, guest_waits: true }).map(d => d.title), ['web-3 waits for the day of another request']);
});

test('approvers read three objections, and how many more there are', () => {
  const at = '2027-01-06T09:00:00Z', kept = { ...vm, kept_at: at, objections: [{ outcome: 'kept', by: 'carol', at, reason: 'legal hold' }] };
  assert.deepEqual(objections(vm), []);
  assert.match(Object.values(objections(kept)[0]).join(), /carol kept.*\d.*legal hold/);
  assert.deepEqual(earlierDecisions(kept), []);
  assert.equal(objections({ last_no_unknown: true }).length, 1);
  const five = objections({ objections: [...'abcde'].map(by => ({ outcome: 'declined', by, at, reason: 'no' })) });
  assert.match(five.map(w => w.title).join(), /^a declined[^,]*,b [^,]*,c [^,]*,[^,]*: 2$/);
});

test('the page says how many people must sign', () => {
  assert.deepEqual([1, 2, 3].map(n => signersText(['a', 'b', 'c'], n)), ['a, b or c', '2 of a, b and c', 'a, b and c']);
});

test('a story only has the signatures and tasks that are on record', () => {
  const told = (claim, task) => storyOf([
    { type: 'OpStarted', data: claim }, { type: 'OpLaunching', data: { ...vm, request: {} } }, { type: 'OpTaskRunning', data: task },
  ]).map(line => line.text).join(' ');
  const signers = [{ person: 'bob' }];
  assert.match(told({ signers }, { upid: 'UPID:pve1' }), /signed for.*started the task/);
  assert.doesNotMatch(told({ keyless: true }, { upid: '' }), /signed for|the task/);
  assert.doesNotMatch(told({ signers, standing: { order: 'abc' } }, { upid: '', adopted: true }), /signed for|the task/);
});

test('guests in the recycle bin', () => {
  for (const [guest, missing, leaving] of [
    [{ wait: { state: 'waiting' }, status: { missing_approvals: '2 more people must sign' }, signed: 1, needed: 3 }, '2\u00a0approvals missing', false],
    [{ wait: { state: 'waiting' }, status: { missing_approvals: 'one must sign in a terminal' }, signed: 2, needed: 2 }, '1\u00a0approval missing', false],
    [{ wait: { state: 'due' }, signed: 2, needed: 2 }, '', false],
    [{ wait: { state: 'stranded' }, state: 'withdrawn', signed: 2, needed: 2 }, '', false],
    [{ wait: { state: 'destroying' }, state: 'open', signed: 2, needed: 2 }, '', true],
    [{ wait: { state: 'leaving' }, why: 'it is needed', signed: 0, needed: 2 }, '', true],
  ]) {
    assert.equal(missingText(guest), missing);
    assert.equal(isLeaving(guest), leaving);
  }
});

test('what keeps an operation from running', () => {
  const op = { ...vm, class: 'guest-destroy' };
  for (const [text, title, more] of [
    ['status: the guest is running; stop it first', 'web-3 is still running', 'Stop it first.'],
    ['protection: the guest is protected; remove the protection first; if writ set it, writ removes it', 'web-3 is protected in Proxmox VE', 'Remove the protection first; if writ set it, writ removes it.'],
    ['expect.smbios_uuid: signed for "a", the host has "b"', 'web-3 is another machine'],
    ['quorum: the cluster is not quorate; nothing is launched until it is', 'This can’t run now', 'The cluster has no quorum; nothing runs until it has one.'],
    ['protection: the guest is not protected any more, as guests in the recycle bin are, so it is kept', 'web-3 is no longer protected'],
    ['no route to host', 'This can’t run now', 'No route to host.'],
  ]) {
    const got = obstacleOf(text, op);
    assert.equal(got.title, title);
    if (more) assert.equal(got.more, more);
  }
});

test('every event of an op is told', () => {
  const signers = [{ person: 'bob' }, { person: 'carol' }];
  const data = {
    attempt: 1, signers, role: 'operator', policy_serial: 7, target: vm.target, submitted_by: 'bob', observed: { name: 'web-3', volumes: ['local:1'] },
    request: { method: 'DELETE', path: '/nodes/pve1/qemu/105' }, upid: 'UPID:x', evidence: { reasons: ['the guest is gone'] },
    effect: 'none', message: 'it is protected', voided_by: 'alice', reason: 'why not', lifted: true,
  };
  const story = storyOf(known.events.map((type, revision) => ({ type, data, revision, at: '2026-11-23T09:00:00Z' })));
  assert.ok(story.length > known.events.length);
  for (const { text } of story) assert.ok(!/undefined|can’t read|\.\.|null/.test(text), text);
  assert.equal(story[0].text, 'Enough people had approved: bob and carol, as operator. Policy 7 allows it.');
  assert.match(storyOf([{ type: 'OpDreamt', revision: 0, data: {} }])[0].text, /OpDreamt/);
  assert.match(storyOf([{ type: 'OpStarted', revision: 0 }])[0].text, /can’t read/);
});

test('what needs the reader', () => {
  const none = { yours: 0, others: 0, unsettled: [], running: 0, known: true }, unsettled = { ...vm, class: 'guest-destroy' };
  for (const [now, headline, more] of [
    [{}, 'Nothing needs you', 'No open requests, and nothing is running.'],
    [{ blocked: true }, 'Nothing can run now', 'No open requests, and nothing is running.'],
    [{ checking: true }, 'Checking what needs you…', 'No open requests, and nothing is running.'],
    [{ problems: 1, yours: 1 }, 'Two things need you', ''],
    [{ yours: 2, blocked: true }, 'Two things need you', ''],
    [{ yours: 1, others: 14, running: 2 }, 'One thing needs you', 'Two operations are running. 14 requests wait for others.'],
    [{ yours: 1, unsettled: [unsettled] }, 'Two things need you', 'Start with this one: Was web-3 destroyed?'],
    [{ others: 3 }, 'Nothing needs you', 'Three requests wait for others.'],
    [{ decided: 1 }, 'Nothing needs you', 'One open request needs no approval.'],
    [{ others: 3, known: false }, 'Three things need you', ''],
    [{ yours: 2, partly: true }, 'At least two things need you', ''],
  ]) assert.deepEqual(newsOf({ ...none, ...now }), { headline, more });
});

test('what is known of a guest', () => {
  const backup = { kind: 'backup', made: '2026-11-23T02:00:00Z' }, gap = { kind: 'backups', what: 'backups of guest 105 on storage pbs' };
  assert.equal(backupOf({ remains: [{ ...backup, made: '2026-11-22T02:00:00Z' }, backup], unknown: [gap] }), backup);
  assert.equal(backupOf({ remains: [], unknown: [gap] }), 'unknown');
  assert.equal(backupOf({ remains: [], unknown: [{ kind: 'other', what: 'HA' }] }), 'none');
  const unsure = { ...backup, made: '2026-11-24T02:00:00Z', note: 'can\'t tell whose it is: of virtual machine "web"' };
  assert.equal(backupOf({ remains: [backup, unsure], unknown: [] }), backup);
  assert.equal(backupOf({ remains: [unsure], unknown: [] }), 'unknown');
  assert.equal(missingIn({ note: 'of this guest (SMBIOS UUID); WITHOUT scsi1, scsi2; protected' }), 'scsi1, scsi2');
  const restored = { ...backup, made: '2026-11-01T02:00:00Z', note: `${known.written.restored}; WITHOUT mp0` };
  assert.equal(backupOf({ remains: [backup, restored], unknown: [] }), restored);
  assert.equal(missingIn(backup), undefined);
  for (const [plan, title] of [
    [{ remains: [] }, 'There is no backup'],
    [{ remains: [], unknown: [gap] }, 'There may be no backup'],
    [{ remains: [{ ...backup, verification: 'failed' }] }, 'The backup is damaged'],
    [{ remains: [{ ...backup, note: 'WITHOUT scsi1' }] }, 'The backup is incomplete'],
    [{ remains: [backup] }],
    [{ remains: [], class: 'guest-stop' }],
  ]) assert.equal(backupWarning({ class: 'guest-destroy', unknown: [], ...plan })?.title, title);
  const days = bytes => ({ traffic: bytes.map((b, i) => ({ day: new Date(Date.UTC(2025, 0, i + 1, 12)).toISOString(), bytes: b })) });
  assert.equal(trafficText(days([9e9, 9e9, ...Array(20).fill(1e6)])).replace(/\u00a0/g, ' '), 'Almost none since 3 January 2025');
  assert.equal(trafficText(days([2 ** 30, 3 * 2 ** 30])).replace(/\u00a0/g, ' '), 'About 2 GiB a day');
  assert.equal(trafficText({}), '');
});

test('times', () => {
  const now = Date.parse('2026-11-23T12:00:00Z');
  for (const [at, text] of [
    ['2026-11-23T11:59:40Z', 'just now'], ['2026-11-23T11:56:00Z', '4 minutes ago'], ['2026-11-23T10:59:00Z', '1 hour ago'],
    ['2026-11-23T12:56:30Z', 'in 56 minutes'], ['2026-11-23T12:00:30Z', 'in less than a minute'], ['2026-11-25T13:00:00Z', 'in 2 days'],
    ['2026-11-24T11:59:59Z', 'in 1 day'], ['2026-12-07T11:59:59Z', 'in 14 days'], ['2026-12-07T00:30:00Z', 'in 14 days'],
  ]) assert.equal(relativeText(Date.parse(at), now).replace(/\u00a0/, ' '), text);
  // By the reader's own midnight: it is 23:30 there, and then 0:30.
  for (const [at, text] of [
    ['2026-11-22T23:30:00Z', 'Today'], ['2026-11-22T22:30:00Z', 'Yesterday'], ['2026-11-23T23:30:00Z', 'Tomorrow'],
    ['2026-11-01T12:00:00Z', '1 November'], ['2025-11-01T12:00:00Z', '1 November 2025'],
  ]) assert.equal(dayText(new Date(at), new Date(now)).replace(/\u00a0/, ' '), text);
});

test('an operation that stops its guest', () => {
  const plan = { stops: [{ kind: 'guest', name: 'lxc/105', note: 'as by pulling the plug (force)' }] };
  assert.deepEqual(interruptionOf({ class: 'guest-destroy', plan }), { title: 'It is running, and will be interrupted', more: 'It is stopped as by pulling the plug (force).' });
  assert.equal(interruptionOf({ class: 'backup-offline', plan: { stops: [{ note: 'is shut down for the backup, and started again' }] } }).more, 'It is shut down for the backup, and started again.');
  assert.equal(interruptionOf({ class: 'guest-shutdown', plan }), undefined);
  assert.equal(interruptionOf({ class: 'guest-destroy', plan: { stops: [] } }), undefined);
});

test('what went wrong', () => {
  const of = (location, message) => textOf({ message: 'malformed', errors: [{ location, message }] });
  assert.equal(of('body.intent.target.guest.vmid', 'the host has no guest 999'), 'The host has no guest 999.');
  assert.equal(of('body.valid_for', '"x" is not a time'), 'Expires after: "x" is not a time.');
  assert.equal(of('body.reason', 'expected length >= 1'), 'Reason: it is empty.');
  assert.equal(of('query.search', 'expected length <= 255'), 'Search: it may have at most 255 characters.');
  assert.equal(of('body.document.set_aside', 'it has left the recycle bin'), 'It has left the recycle bin.');
  assert.equal(textOf({ message: 'web-232 is running', remedy: 'shut-down' }),
    'web-232 is running. Or tick “Shut it down first”.');
  assert.equal(textOf({ message: 'wiki was kept' }, 'wiki'), 'wiki was kept.');
  assert.equal(textOf({ message: 'too late' }), 'Too late.');
  assert.equal(textOf({ message: 'it has left: see writ bin ls' }), 'It has left.');
  assert.equal(textOf({ message: 'read it: GET /nodes/a: not sent: connect to a:8006: dial tcp 192.0.2.1:8006: connect: connection refused' }),
    'Read it: no connection (192.0.2.1:8006).');
  assert.doesNotMatch(textOf({ message: 'not in scope: allow[1]: vmid 201 is not in [110-119]' }), /\[|vmid/);
});

test('a changed guest is described without digests', () => {
  const [signed, now] = ['a', 'b'].map(digit => digit.repeat(64));
  const recorded = `expect.plan: signed for plan ${signed}, what would be taken away now is plan ${now} (a disk is gone); plan again`;
  assert.equal(obstacleOf(recorded, vm).more, 'It is no longer what the request describes (a disk is gone). Request it again.');
});

test('counts and names', () => {
  assert.equal(countText(1, 'order', 'orders'), 'One order');
  assert.equal(countText(1234, 'order', 'orders'), '1,234 orders');
  assert.equal(listText(['a', 'b', 'c']), 'a, b and c');
  assert.equal(listText(['a', 'b'], 'or'), 'a or b');
  assert.equal(listText([]), '');
});

test('who is told', () => {
  assert.deepEqual(noticesOf([
    '# HELP writ_notices_sent_total Notices that a recipient has taken.',
    'writ_notices_sent_total{recipient="ops \\"mail\\""} 12', 'writ_notices_given_up_total{recipient="ops \\"mail\\""} 3',
    'writ_notice_waiting_seconds{recipient="chat"} 7200.5', 'writ_other{recipient="x"} 1',
  ].join('\n')), [{ recipient: 'ops "mail"', sent_total: 12, given_up_total: 3 }, { recipient: 'chat', waiting_seconds: 7200.5 }]);
});

test('only a job that prunes gets a warning', () => {
  const remains = [{ kind: 'active-job', name: 'nightly', note: 'It prunes' }, { kind: 'active-job', name: 'plain' }, { kind: 'backup-job', name: 'other', note: 'names the number' }];
  assert.deepEqual(pruneWarnings({ remains }), [{ title: 'Job nightly deletes older backups', more: 'It prunes.' }]);
});

test('a successor that may lose its address gets a warning', () => {
  const remains = [{ kind: 'sdn-address', name: 'AA on vnet1', note: 'web-4 has it' }, { kind: 'volume', name: 'other', note: 'stays' }];
  assert.deepEqual(addressWarnings({ remains }), [{ title: 'Another guest may lose its IP address', more: 'web-4 has it.' }]);
});

test('a size of 0 is unknown', () => {
  const disk = { size: 4 * 2 ** 30 }, folder = { size: 0 };
  assert.equal(totalSize([disk, {}]), '4\u00a0GiB');
  assert.equal(totalSize([disk, folder]), 'at least 4\u00a0GiB');
  assert.equal(totalSize([folder]), 'unknown size');
  assert.equal(totalSize([{}]), '');
  assert.deepEqual(expectationWords({ expect: { volume: folder } }), [['volume size', 'unknown']]);
});

test('recorded times read as people write them, except in names', () => {
  assert.equal(fullStop('vm/100/2027-01-25T16:28:01Z stays until 2027-01-25T16:28:01Z').replaceAll('\u00a0', ' '),
    'vm/100/2027-01-25T16:28:01Z stays until 25 January 2027, 17:28:01 CET.');
});

test('a guest that waits for a backup is not shown as safe', () => {
  assert.match(fateText({ will_run: false, waits_for: 'backup' }), /has a backup, it is destroyed/);
  assert.ok(!fateText({ will_run: false, waits_for: 'backup', blocked: true }));
});

test('keeps name the tools that they stop, and one command', () => {
  const kept = vmid => ({ target: { guest: { vmid } }, stopped_rotations: [{ client: 'autosnap', standing_order: '5c0e71d4' }] });
  assert.match(rotationWarning([kept(105), undefined, {}, kept(106)]), /so autosnap can’t .* writ standing renew 5c0e71d4 --kept 105,106$/);
  assert.equal(rotationWarning([{}, undefined]), '');

  const removed = vmid => ({ target: { guest: { vmid } }, stopped_tool: { client: 'billing', standing_orders: ['6f1c9a0e'] } });
  assert.match(toolsWarning([removed(201), removed(202), kept(105)]), /billing needs approval .* renew 6f1c9a0e --kept 201,202\. .*autosnap/);
  assert.equal(toolsWarning([{}, undefined]), '');

  const suspended = [{ client: 'billing', standing_order: '6f1c9a0e' }, { client: 'lab', standing_order: '3d94c60d' }];
  assert.match(toolsWarning([{ ...removed(201), suspended_standing_orders: suspended }]), /are suspended: 3d94c60d of lab\./);
  assert.match(toolsWarning([{ call_needs_approval: true }]), /^For 30 days/);
});

test('a held guest has no day, even while it lacks approvals', () => {
  const status = { phase: 'waiting', waits_for: 'approval', runs_at: '2999-01-05T05:09:00Z' };
  assert.equal(comingDay({ status }), status.runs_at);
  for (const hold of [{ also_waits_for: 'unfreeze' }, { also_waits_for: 'obstacle' }, { waits_for: 'resume' }, { blocked: true }]) {
    assert.ok(!comingDay({ status: { ...status, ...hold } }));
  }
});

test('the status says whether approvals are missing, even during a halt', () => {
  assert.match(missingText({ status: { waits_for: 'resume', missing_approvals: '1 more' }, signed: 1, needed: 2 }), /^1.approval/);
  assert.equal(missingText({ status: { phase: 'stranded' }, missing: '1 more', signed: 1, needed: 2 }), '');
});

test('an approval is missing if its key expires before the day', () => {
  assert.match(missingText({ status: { waits_for: 'approval' }, signed: 2, needed: 2 }), /^1.approval missing/);
});

test('a destroy by a lost attempt is not blamed on a user', () => {
  const destroy = { upid: 'UPID:pve1', user: 'carol@pve' };

  assert.match(outsideText(destroy), /carol@pve/);
  assert.match(outsideText({ ...destroy, lost_attempt: true }), /^writ .* restored/);
});

test('sentences keep the spelling of names', () => {
  assert.equal(fullStop('build-14 is in use again'), 'build-14 is in use again.');
  assert.equal(accountOf({ name: 'wiki', status: ended('kept', { why: 'wiki is in use again' }) }).why, 'wiki is in use again.');
  assert.equal(fullStop('the guest is locked', 'wiki'), 'The guest is locked.');
  for (const name of ['controller@pve!scaler', 'local:backup/vzdump']) assert.equal(fullStop(`${name} is gone`), `${name} is gone.`);
});

test('ended operations are sorted by the time that their rows show', () => {
  const ops = [47, 45, 46].map(minute => ({ minute, since: `2026-11-23T22:${minute}:00Z` }));
  assert.deepEqual(newestEndFirst(ops).map(op => op.minute), [47, 46, 45]);
});

test('the timeline names each event once', () => {
  const lines = storyOf([{ type: 'OpLaunching', revision: 1, data: { request: {} } }, { type: 'OpTaskRunning', revision: 2, data: {} }]);
  assert.deepEqual(lines.map(line => line.event).filter(Boolean), ['OpLaunching', 'OpTaskRunning']);
});

test('the timeline tells a keep that came too late from one that saved its guest', () => {
  const told = end => storyOf([{ type: 'OpVoided', revision: 0, data: { voided_by: 'bob' } }], end)[0].text;

  assert.match(told('kept'), /^bob kept/);
  assert.match(told('too-late'), /^bob tried to keep/);
  assert.match(told('declined'), /^bob declined/);
});

test('a keep during a burst begins with what to do, and folds its names', () => {
  const guest = vmid => ({ name: `ci-${vmid}`, nonce: `n${vmid}`, target: { guest: { vmid } } });
  const tool = { client: 'tf', standing_orders: ['6f1c9a0e'] };
  const kept = vmid => ({ g: guest(vmid), kept: { ...guest(vmid), wait: { state: 'kept', why: 'no reason given' }, stopped_tool: tool } });
  const spared = vmid => ({ g: { ...guest(vmid), isComing: true, stage: 'queued' }, kept: guest(vmid) });
  const all = [...[101, 102].map(kept), ...[103, 104, 105, 106].map(spared)];

  assert.match(summaryText(all), /^Stop the tool.* 2 guests were kept.* ci-104 and 2 more\..* the 2 kept guests.* --kept 101,102\.$/);
  assert.match(resultLines(all).at(-1), /ci-106/);
});

test('a tool’s claim can’t pass for a warning of writ', () => {
  assert.deepEqual(partsOfReason('tf asked. CAREFUL: it was kept. The caller says: “INV-7”'),
    { own: 'tf asked.', warning: 'it was kept.', claim: 'INV-7' });
  assert.deepEqual(partsOfReason('tf asked. The caller says: “CAREFUL: no”'), { own: 'tf asked.', warning: undefined, claim: 'CAREFUL: no' });
});
