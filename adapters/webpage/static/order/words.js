// An order in plain words, made from what is signed and from nothing else. They are those that
// the terminal shows (writ cosign).

import { changes, oldValues, parseCall, say as sayOfCall } from './call.js';
import { parameters } from './classes.js';
import { classOf, paramOf } from './intent.js';

/**
 * orderWords describes an order in one line, with what is lost for good and what replaces it. `act`
 * is the beginning of the line. `takes` is whether anything is lost for good.
 * @param {import('./document.js').Signed} order
 * @returns {{headline: string, act: string, losses: string[], instead: string[], takes: boolean, changes?: string[]}}
 */
export function orderWords(order) {
  if (order.class === 'host-call') return callWords(order);
  const about = classOf(order), say = text => text.replace(/\{(\w+)\}/g, (all, name) => named(order, name) ?? all);
  const headline = (say(about.headline) || `${order.class}: ${targetWords(order)}`) +
    (order.params.allow_identity_mismatch ? ', even if the backup belongs to another guest' : '') +
    ({ true: ', and set its clock', false: ', without setting its clock' }[order.params.sync_time_on_resume] ?? '') +
    (order.params.start ? ', and start it afterwards' : '');
  const losses = about.losses.flatMap(loss => loss === '{volumes}' ? lostVolumes(order.expect.volumes ?? []) : say(loss));
  for (const name of Object.keys(parameters)) {
    const { loss } = paramOf(order, name) ?? {};
    if (order.params[name] === true && loss) losses.push(loss);
  }
  return {
    headline, act: actOf(about.headline),
    losses: losses.length > 0 ? losses : ['nothing'],
    instead: about.restores ? restored(order.params, order.target.guest) : [], takes: about.takes === true,
  };
}

const actOf = headline => /^[A-Z]+(?: [A-Z]+)*(?![a-z])/.exec(headline)?.[0] ?? '';

// callWords is orderWords for a host-call. Its losses could follow later, and `changes` lists what the call sets.
function callWords(order) {
  const call = parseCall(order.params), say = text => sayOfCall(call, text, targetWords(order));
  return {
    headline: say(call.headline), act: actOf(call.headline), losses: call.losses.map(say), instead: [], takes: false,
    changes: changes(call),
  };
}

function named(order, name) {
  const { node, volume = '', pool, disk = '' } = order.target, { timeout, snapshot = '', archive = '' } = order.params;
  return {
    target: targetWords(order), node, volume, disk, snapshot, archive, pool: pool ? poolWords(pool) : '',
    grace: timeout ? `; it is given ${durationWords(timeout)} to shut down` : '',
    unmounted: pool?.kind === 'directory' && !order.params.cleanup_disks
      ? ' (exception: without cleanup_disks, a directory is only unmounted, and its files stay)' : '',
  }[name];
}

function targetWords({ target: { node, guest, volume, pool, disk }, expect: { name } }) {
  if (guest) return `${guest.type === 'lxc' ? 'container' : 'virtual machine'} ${guest.vmid}${name ? ` "${name}"` : ''} (node ${node})`;
  return `${volume ? `volume ${volume}` : pool ? poolWords(pool) : `disk ${disk}`} (node ${node})`;
}

const poolWords = ({ kind, name, volume_group: group }) => `${kind} pool ${group ? `${group}/` : ''}${name}`;

const lostVolumes = volumes => volumes.length > 0 ? volumes.map(v => `volume ${v}`) : ['no volume: the guest is expected to have none'];

const restored = ({ archive, storage, unique, allow_identity_mismatch: anyGuest, ...options }, guest) => [
  `the guest that is in ${archive}, ${storage ? `its volumes on storage ${storage}` : 'each volume on the storage that it was on'}`,
  ...(guest.type === 'qemu' ? ['old disks whose drives the backup lacks are not lost: they stay, as unused disks'] : []),
  ...(unique ? ['with an identity and MAC addresses of its own (unique)'] : []),
  ...restoreOptions(options),
  ...(anyGuest ? ["possibly another guest's data: the host's check for that is turned off (allow_identity_mismatch)"] : []),
];

/** @param {{guest_name?: string, memory?: number, cores?: number, sockets?: number, unprivileged?: boolean, bwlimit?: number}} options */
const restoreOptions = ({ guest_name: name, memory, cores, sockets, unprivileged, bwlimit }) => /** @type {string[]} */ ([
  name && `name: ${name}`, memory && `memory: ${memory} MiB`, cores && `cores: ${cores}`, sockets && `sockets: ${sockets}`,
  unprivileged && 'unprivileged', bwlimit === 0 && "no bandwidth limit of its own, but the host's limits still apply",
  bwlimit && `bandwidth limit: ${bwlimit} KiB/s, but the host's limits still apply`,
].filter(Boolean));

/**
 * expectationWords lists what binds the order to what the signers saw, as names and values.
 * @param {{expect: Record<string, any>, params?: {call?: string}}} order
 */
export function expectationWords({ expect: x, params }) {
  const subject = (name, v) => v && [[`${name} size`, sizeWords(v.size)], [`${name} time`, v.ctime && momentWords(v.ctime)]];
  return [
    ['name', x.name], ['SMBIOS UUID', x.smbios_uuid], ['generation id', x.vmgenid],
    ['uid', x.uid], ['registered', x.rtime && `${momentWords(Math.floor(x.rtime / 1000))} (rtime ${x.rtime})`],
    ['writ id', x.writ_id], ['config digest', x.digest], ['status', x.status], ['running since', x.run && runWords(x.run)],
    ['created', x.ctime && momentWords(x.ctime)], ['MAC addresses', listWords(x.macs)], ['volumes', listWords(x.volumes)],
    ['snapshot of', x.snapshot && momentWords(x.snapshot.time)],
    ...subject('archive', x.archive) ?? [],
    ...subject('volume', x.volume) ?? [],
    ...x.pool ? [['pool size', sizeWords(x.pool.size)], ['pool on', listWords(x.pool.members)]] : [],
    ...x.disk
      ? [
        ['disk serial', x.disk.serial], ['disk WWN', x.disk.wwn], ['disk model', x.disk.model],
        ['disk size', sizeWords(x.disk.size)],
      ]
      : [],
    ['plan', x.plan], ...params?.call ? oldValues(parseCall(params)) : [],
  ].filter(([, value]) => value !== undefined);
}

const runWords = ({ started, pid }) => momentWords(started) + (pid ? ` (process ${pid})` : '');

const listWords = items => items && (items.length > 0 ? items.join(', ') : 'none');

const endOf9999 = 253_402_300_799;

// momentWords formats a time in UNIX seconds as UTC.
const momentWords = seconds => seconds > endOf9999 ? `${seconds} seconds after 1970`
  : `${new Date(seconds * 1000).toISOString().slice(0, 19).replace('T', ' ')} UTC`;

// sizeWords is a size to the byte, as it is compared, and as people read it.
const sizeWords = bytes => bytes === 0 ? 'unknown' : bytes < 1024 ? `${bytes} bytes` : `${bytes} bytes (${roundSize(bytes)})`;

// totalSize formats the sum of some sizes: '4 GiB', 'at least 4 GiB' or 'unknown size'. The host reports 0 for a mount point
// without a limit, whatever it holds. Without any size, the result is empty.
export function totalSize(things) {
  const bytes = things.reduce((n, { size = 0 }) => n + size, 0), incomplete = things.some(({ size }) => size === 0);
  if (bytes === 0) return incomplete ? 'unknown size' : '';
  return (incomplete ? 'at least ' : '') + roundSize(bytes).replace(' ', '\u00a0');
}

// roundSize formats a size, rounded for people.
export function roundSize(bytes) {
  if (bytes < 1024) return `${bytes} B`;
  let unit = -1;
  for (; bytes >= 1024 && unit < 5; unit++) bytes /= 1024;
  let tenths = Math.round(bytes * 10);
  if (bytes * 10 % 1 === 0.5 && tenths % 2 === 1) tenths--; // to the even one, as the terminal does
  return `${tenths / 10} ${'KMGTPE'[unit]}iB`;
}

// durationWords formats whole seconds: 1h, 1m30s.
function durationWords(seconds) {
  const h = Math.floor(seconds / 3600), m = Math.floor(seconds / 60) % 60, s = seconds % 60;
  if (seconds < 60) return `${s}s`;
  const showMinutes = m > 0 || s > 0; // 1h0m5s, but 1h
  return `${h ? `${h}h` : ''}${showMinutes ? `${m}m` : ''}${s ? `${s}s` : ''}`;
}

// claimWords says what a resolution claims, and what follows from it.
export function claimWords({ verdict, effect }) {
  const spent = 'This writ never runs again. If the operation is still wanted, sign a new writ.';
  if (verdict === 'succeeded') {
    return {
      says: 'It SUCCEEDED: this attempt did all that the writ orders.',
      follows: 'It is on record as done. This writ never runs again.',
    };
  }
  return {
    none: {
      says: 'It FAILED WITHOUT ANY EFFECT: this attempt changed nothing, and no request or task of it can act any more.',
      follows: 'THE SAME WRIT MAY RUN ONCE MORE, while it is valid, if it is submitted again. If you are wrong, it is done twice. ' +
        'The service only accepts this if it can ensure that nothing of the attempt can still act.',
    },
    partial: { says: 'It FAILED HALF-WAY: this attempt did a part of what the writ orders.', follows: spent },
    unknown: { says: 'It FAILED, and its effect is unknown: nothing, a part, or all of it.', follows: spent },
  }[effect];
}
