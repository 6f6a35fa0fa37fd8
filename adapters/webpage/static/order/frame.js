// Frames hold what a signature covers, and nothing else. The first has what people decide on. The second has the
// identifiers and digests, and belongs under a fold.

import { element, icon } from '../element.js';
import { partsOfReason } from '../phrases.js';
import { instantText, time, withReadersTimes } from '../time.js';
import { capital, listText, named, shortList } from '../words.js';
import { oldValues, parseCall } from './call.js';
import { expectationWords, orderWords, totalSize } from './words.js';

/**
 * @typedef {import('../element.js').Content} Content
 * @typedef {import('./document.js').ReadOrder} ReadOrder
 */

// orderTitle says in a line what the order does, with the node and the guest's name.
function orderTitle({ target: { node }, expect: { name } }, { headline, act }) {
  const plain = name && /^[\w.-]+$/.test(name);
  const rest = headline.slice(act.length)
    .replace(` (node ${node})`, `, on node ${node}`)
    .replace(` "${name}"`, plain ? `, ${name}` : `, “${name}”`);
  return capital(act.toLowerCase()) + rest;
}

/**
 * orderFrame shows an order that was read from the signed bytes: what happens, who asked and why, and what is lost.
 * `decided` leaves only the first of these outside a fold, and `withDetails` folds the identifiers into this frame.
 * @param {ReadOrder} order must have `signed`
 * @param {{label?: string, seals?: Content, decided?: boolean, withDetails?: boolean, origin?: {kind: string}}} [options]
 */
export function orderFrame(order, { label = 'What you sign', seals, decided = false, withDetails = decided, origin } = {}) {
  const { signed, lost = [] } = /** @type {Required<ReadOrder>} */ (order), words = orderWords(signed);
  const decision = [
    asked(signed, origin),
    losses(signed, words, lost),
    words.changes && theCall(signed.params, words.changes),
  ];
  return element('article', { class: 'order decision', key: 'order' },
    element('header', {}, element('small', {}, label), named(orderTitle(signed, words), signed.expect)),
    !decided && decision,
    seals,
    withDetails && fold(decided && decision, details(order)));
}

// asked shows who has asked, and why. Any requester can write the gateway's phrases, so they only count if the request came from there.
function asked({ reason, requested_by: requester }, origin) {
  const { own, warning, claim } = ['tool', 'click'].includes(origin?.kind) ? partsOfReason(reason) : { own: reason, warning: '', claim: '' };
  const tool = origin?.kind === 'tool' && /^([^\s@]+) asked Proxmox VE for this/.exec(reason)?.[1];
  const line = (key, intro, text) => text && element('p', { class: 'asked', key }, intro, element('q', {}, text));
  return [
    line('asked', `${tool || requester} requested it${tool && tool !== requester ? `, with ${requester}’s login` : ''}: `, own),
    line('warning', element('b', { class: 'look' }, element('span', { class: 'state' }, 'writ warns: ')), warning),
    line('claim', `${tool || requester} claims: `, claim),
  ];
}

// detailsFrame shows the rest of an order.
export const detailsFrame = (order, label) => element('article', { class: 'order', key: order.signed.nonce },
  element('header', {}, element('small', {}, label)), details(order));

export const fold = (...folded) => element('details', { class: 'fold', key: 'details' }, element('summary', {}, 'Show details'), folded);

/** @param {ReadOrder} order */
const details = ({ signed, lost = [], sha256 }) => [expectations(signed, lost), document(signed, sha256)];

// withoutBin says when an order takes data that no keep brings back, and returns '' for other orders.
function withoutBin(signed) {
  if (signed.at_once) return 'At once, no recycle bin: it doesn’t wait for its day there.';
  if (signed.set_aside !== undefined || !orderWords(signed).takes) return '';
  return Date.parse(signed.not_before) - Date.now() > maxSkew ? 'On its day, no recycle bin.' : 'At once, no recycle bin.';
}

/**
 * hasNoUndo reports whether an order takes data that doesn't wait in the recycle bin first.
 * @param {ReadOrder} order
 */
export const hasNoUndo = ({ signed }) => Boolean(signed && withoutBin(signed));

// noUndoBand is the first and loudest thing on the page of such an order.
export const noUndoBand = text => element('p', { class: 'band', key: 'no undo' }, icon('alert'), ` No recycle bin${text}`);

const maxSkew = 5 * 60_000; // ms by which an order may run before its time

// losses lists what the order takes away. Guests in the recycle bin can change until their day, so their orders sign neither
// sizes nor snapshots: `lost` is empty then.
function losses(signed, words, lost) {
  const inBin = signed.set_aside !== undefined;
  const waits = inBin && !signed.at_once;
  const later = waits || Date.parse(signed.not_before) > Date.now();
  const disks = lostDisks(signed, words, lost);
  const snapshots = lost.filter(i => i.kind === 'snapshot').length;
  const rest = words.losses.filter(l => !disks.some(d => l === `volume ${d.name}`))
    .flatMap(l => l === 'its configuration and snapshots' && !inBin
      ? [snapshots > 0 && count(snapshots, 'snapshot'), 'its configuration']
      : l).filter(Boolean);
  /** @type {Content} */
  let heading = words.changes ? 'Could be lost' : 'What this costs';
  if (words.takes) heading = ['Lost for good', later && [' ', time(signed.not_before, 'on'), ' at the earliest']];
  return element('div', { key: 'lost' },
    element('h3', { class: words.takes && 'lost' }, heading),
    element('ul', { class: 'things' },
      disks.length > 0 && element('li', {}, maySpareDisks(signed) && 'Each disk that the backup replaces, at most ',
        `${count(disks.length, diskWord(signed))}${withSize(disks)}${diskNames(signed, disks)}`),
      [...rest, ...furtherLosses(signed, words, lost)].map(l => element('li', {}, capital(l)))),
    subject(signed, disks),
    waits && element('p', { class: 'undo' }, 'Undo until then: it waits in the recycle bin.'),
    withoutBin(signed) && element('p', { class: 'undo' }, withoutBin(signed)),
    words.instead.length > 0 && [
      element('h3', {}, 'In its place'),
      element('ul', { class: 'things' }, words.instead.map(i => element('li', {}, capital(i)))),
    ]);
}

// A restore leaves a virtual machine those disks that its backup lacks. No signature covers which they are, so the frame can't name them.
const maySpareDisks = signed => signed.class === 'restore-overwrite' && signed.target.guest.type === 'qemu';

// Kinds of losses that `losses` counts, or that an order's own words cover.
const counted = ['config', 'content', 'volume', 'snapshot', 'membership', 'acl'], purged = ['backup-job', 'ha', 'replication'];

// furtherLosses names the other things on an order's list, such as the backups on a pool that is wiped.
function furtherLosses({ params, target }, words, lost) {
  const isSaid = ({ kind, name }) => counted.includes(kind) || (params.purge && purged.includes(kind)) ||
    [target.volume, target.disk].includes(name) || (kind === 'disk-pool' && words.headline.includes(`${name} (`));
  const rest = lost.filter(i => !isSaid(i));
  return [...new Set(rest.map(i => i.kind))].map(kind => {
    const names = rest.filter(i => i.kind === kind).map(i => i.name);
    return `${kinds[kind] ?? kind}: ${shortList(names)}`;
  });
}

// subject says how old or how large the snapshot, backup, pool or disk is that an order names.
function subject({ expect: { snapshot, archive, volume, pool, disk } }, disks) {
  const from = (what, seconds) => seconds && [`${what} is from `, time(seconds * 1000, 'within'), '. '];
  const sized = disks.length === 0 ? volume ?? pool ?? disk : pool ?? disk, size = sized?.size > 0 && totalSize([sized]);
  const parts = [
    from('The snapshot', snapshot?.time), from('The backup', archive?.ctime), from('It', volume?.ctime),
    size && `It has ${size}. `, pool && `It is on ${listText(pool.members)}.`, disk?.model && `Its model is ${disk.model}.`,
  ].filter(Boolean);
  return parts.length > 0 && element('p', {}, parts);
}

const codeList = items => element('ul', { class: 'things' }, items.map(item => element('li', {}, element('code', {}, item))));

// theCall shows the exact call of a host-call. The old values say what it affects, such as the backups at risk.
function theCall(params, changes) {
  const old = oldValues(parseCall(params)).map(([name, value]) => `${name}: ${value}`);
  return element('div', { key: 'call' },
    element('h3', {}, changes.length > 0 ? 'What it changes' : 'The call'),
    changes.length > 0 && codeList(changes),
    element('p', {}, `Once it is approved, ${params.caller} repeats this call, and writ sends it once: `, element('code', {}, params.call)),
    old.length > 0 && [element('h3', {}, 'Only if Proxmox VE still has'), codeList(old)]);
}

// lossOfAll adds up what several orders take away: 'Lost for good: 3 guests, 4 disks with 96 GiB'. It is empty if they take nothing.
export function lossOfAll(orders) {
  const taking = orders.filter(({ signed }) => orderWords(signed).takes), all = taking.flatMap(({ lost = [] }) => lost);
  const disks = taking.flatMap(({ signed, lost = [] }) => lostDisks(signed, orderWords(signed), lost));
  const allSigned = disks.every(d => d.size !== undefined);
  const counts = [
    [taking.filter(({ signed }) => signed.class === 'guest-destroy').length, 'guest'],
    [disks.length, taking.some(({ signed }) => diskWord(signed) === 'volume') ? 'volume' : 'disk', allSigned && withSize(disks)],
    ...['snapshot', 'backup'].map(kind => [all.filter(i => i.kind === kind).length, kind]),
  ].filter(([n]) => n > 0).map(([n, one, more]) => count(n, one) + (more || ''));
  const atMost = taking.some(({ signed }) => maySpareDisks(signed)) ? 'at most ' : '';
  const waits = taking.every(({ signed }) => signed.set_aside !== undefined && !signed.at_once);
  return counts.length > 0 ? `Lost for good${waits ? ' after the recycle bin' : ''}: ${atMost}${counts.join(', ')}` : '';
}

// diskNames names the disks, unless the order's title already does.
const diskNames = ({ target }, disks) => disks.every(d => d.name === target.volume) ? '' : `: ${shortList(disks.map(d => d.name))}`;

// A shutdown also names the guest's disks, and takes none away.
const lostDisks = (signed, words, lost) => disksOf(signed, lost).filter(d => lost.includes(d) || words.losses.includes(`volume ${d.name}`));

// A volume that is deleted on its own can also be a file, such as an ISO image.
const diskWord = signed => signed.class === 'volume-delete' ? 'volume' : 'disk';

const count = (n, one) => `${n}\u00a0${one}${n === 1 ? '' : 's'}`;

const withSize = disks => totalSize(disks) && ` with ${totalSize(disks)}`;

// disksOf lists the volumes that the order names, and those that its list of losses has.
function disksOf({ expect: { volumes = [] } }, lost) {
  const listed = lost.filter(i => i.kind === 'volume');
  return [...listed, ...volumes.filter(v => !listed.some(i => i.name === v)).map(name => ({ name }))];
}

const labels = {
  'generation id': 'Generation ID',
  'writ id': 'writ ID',
  'config digest': 'SHA-1 of its configuration',
  status: 'State',
  'snapshot of': 'Snapshot made',
  plan: 'SHA-256 of its plan',
};

// What the kinds of things in the list of losses are called.
const kinds = {
  config: 'Configuration', content: 'Data on', snapshot: 'Snapshots', backup: 'Backups',
  'other-backup': 'Backups of other guests', 'disk-pool': 'Pools',
  replication: 'Replication jobs', 'backup-job': 'Its place in backup jobs', ha: 'Its place in HA',
  membership: 'Its place in pools', acl: 'Permissions',
  'active-job': 'Backup jobs that go on', 'linked-clone': 'Linked clones', device: 'Physical disks',
  storage: 'Storage definitions', guest: 'Guests', 'sdn-address': 'Addresses of other guests',
};

const field = (name, value, wide) => element('div', { class: wide && 'all', key: name }, element('dt', {}, name), element('dd', {}, value));

const lines = items => items.map((item, i) => [i > 0 && element('br'), item]);

const thing = ({ kind, name, size, time }) => [
  element('code', {}, name), size !== undefined && `, ${totalSize([{ size }])}`,
  time && `, ${['config', 'content'].includes(kind) ? 'the changes since ' : ''}${instantText(time * 1000)}`,
];

function expectations(signed, lost) {
  const disks = disksOf(signed, lost), others = [...new Set(lost.map(i => i.kind))].filter(k => k !== 'volume');
  const pairs = expectationWords({ expect: signed.expect }).filter(([name]) => name !== 'volumes');
  const mayBeShort = ['name', 'created', 'status', 'running since'];
  const isSizeOrTime = name => / (size|time|of)$/.test(name);
  const short = ([name, value]) => isSizeOrTime(name) || (mayBeShort.includes(name) && value.length <= 24);
  const shown = ([name, value]) => [labels[name] ?? capital(name), withReadersTimes(value)];
  return element('div', { key: 'expected' },
    element('h3', {}, signed.target.guest ? 'Only if it is still this machine' : 'Only if nothing has changed'),
    element('dl', { class: 'fields' },
      pairs.filter(short).map(p => field(...shown(p))),
      disks.length > 0 && field(`${capital(diskWord(signed))}s`, lines(disks.map(thing)), true),
      signed.expect.volumes?.length === 0 && field('Disks', 'None', true),
      others.map(kind => field(kinds[kind] ?? kind, lines(lost.filter(i => i.kind === kind).map(thing)), true)),
      pairs.filter(p => !short(p)).map(shown).map(([name, value]) => field(name, element('code', {}, value), true))));
}

function document(signed, sha256) {
  const options = Object.entries(signed.params).map(([name, value]) => `${name}=${value}`);
  return element('div', { key: 'document' },
    element('h3', {}, 'The request itself'),
    element('dl', { class: 'fields' },
      field('Signed as', signed.role, true),
      field('Valid from', instantText(signed.not_before)), field('Valid until', instantText(signed.expires_at)),
      signed.standing_order && field('Under this standing order', element('code', {}, signed.standing_order), true),
      signed.signed_at && field('Signed on', instantText(signed.signed_at)),
      signed.after && field('Only after this request has shut it down', element('code', {}, signed.after), true),
      signed.set_aside &&
        field(signed.at_once ? 'Ends this stay in the recycle bin' : 'Only after this stay in the recycle bin',
          element('code', {}, signed.set_aside), true),
      options.length > 0 && field('Options', element('code', {}, options.join(', ')), true),
      field('For', element('code', {}, signed.audience), true),
      field('ID', element('code', {}, signed.nonce), true),
      field('SHA-256', element('code', {}, sha256), true)),
    element('p', {}, 'To compare it on another machine: ', element('code', {}, `writ requests show ${signed.nonce.slice(0, 8)}`)));
}
