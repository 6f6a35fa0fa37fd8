// What an order is to do, and to what.

import { checkCall } from './call.js';
import { classes, parameters } from './classes.js';
import { Malformed, text, truth, whole } from './strict.js';
import { isDisk, isNode, isSnapshot, isStorage, isVolume } from './text.js';

export const target = {
  node: text,
  'guest?': { type: text, vmid: whole },
  'volume?': text,
  'pool?': { kind: text, name: text, 'volume_group?': text },
  'disk?': text,
};

const forms = { truth, whole, text };

export const params = Object.fromEntries(Object.entries(parameters).map(([name, { is }]) => [`${name}?`, forms[is]]));

const guests = ['qemu', 'lxc'];
const pools = ['zfs', 'lvm', 'lvmthin', 'directory'];

// Which kinds of target each member names.
const kindsOf = { guest: guests, volume: ['volume'], pool: pools, disk: ['disk'] };

const kindOf = ({ guest, volume, disk, pool }) => guest?.type ?? (volume && 'volume') ?? (disk && 'disk') ?? pool?.kind;

// classOf returns the definition of an order's class for its kind of target.
export function classOf(order) {
  const named = classes.filter(c => c.name === order.class);
  if (order.class === 'host-call' && order.target.volume) return { ...named[0], expects: 'volume' };
  return named.find(c => c.on.includes(kindOf(order.target))) ?? named[0];
}

// paramOf returns the definition of a parameter for the order's class and target, or undefined.
export const paramOf = (order, name) => classOf(order).params.find(p => p.name === name && (!p.on || p.on.includes(kindOf(order.target))));

export function checkIntent(order) {
  const about = classOf(order);
  if (!about) throw new Malformed('class', `this page does not know what ${order.class} is`);
  checkTarget(order.target);
  if (order.class === 'host-call') {
    checkParams(order);
    checkCall(order);
    return;
  }
  for (const [member, kinds] of Object.entries(kindsOf)) {
    const acts = about.on.some(kind => kinds.includes(kind));
    if (acts !== Object.hasOwn(order.target, member)) {
      throw new Malformed(`target.${member}`,
        acts ? `missing: ${order.class} acts on one` : `${order.class} does not act on one`);
    }
  }
  if (!about.on.includes(kindOf(order.target))) throw new Malformed('target', `${order.class} does not act on this kind of target`);
  checkParams(order);
}

function checkTarget({ node, guest, volume, pool, disk }) {
  const checks = {
    node: isNode(node),
    'guest.type': !guest || guests.includes(guest.type),
    'guest.vmid': !guest || (guest.vmid >= 100 && guest.vmid <= 999_999_999),
    volume: !volume || isVolume(volume),
    disk: !disk || isDisk(disk),
    'pool.kind': !pool || pools.includes(pool.kind),
    'pool.name': !pool || isStorage(pool.name),
    'pool.volume_group': !pool || (pool.kind === 'lvmthin' ? isStorage(pool.volume_group ?? '') : pool.volume_group === undefined),
  };
  for (const [name, right] of Object.entries(checks)) if (!right) throw new Malformed(`target.${name}`, 'invalid value');
}

function checkParams(order) {
  const given = order.params;
  const within = (least, most) => n => n >= least && n <= most;
  const rules = {
    snapshot: isSnapshot, archive: isVolume, storage: isStorage, timeout: within(1, 86_400), bwlimit: within(0, 1_000_000_000),
    memory: within(16, 100_000_000), cores: within(1, 8192), sockets: within(1, 8192), unprivileged: on => on,
    guest_name: name => name.length <= 255 && name.split('.').every(part => /^[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?$/.test(part)),
  };
  for (const [name, value] of Object.entries(given)) {
    if (!paramOf(order, name)) throw new Malformed(`params.${name}`, `${order.class} has no such parameter here`);
    if (rules[name] && !rules[name](value)) throw new Malformed(`params.${name}`, 'invalid value');
  }
  for (const { name } of classOf(order).params) {
    if (paramOf(order, name)?.required && !Object.hasOwn(given, name)) throw new Malformed(`params.${name}`, 'missing');
  }
}
