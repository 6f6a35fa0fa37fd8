// What must still be true of the host for an order to count.

import { classOf } from './intent.js';
import { Malformed, text, whole } from './strict.js';
import { compare, isHex, isMAC, isText, isUUID } from './text.js';

const volume = { size: whole, 'ctime?': whole };
const ofGuest = {
  'name?': text, 'smbios_uuid?': text, 'vmgenid?': text, 'digest?': text, 'writ_id?': text, 'status?': text, 'ctime?': whole,
  'macs?': [text], 'volumes?': [text], 'uid?': text, 'rtime?': whole, 'run?': { started: whole, 'pid?': whole },
};

export const expectations = {
  ...ofGuest, 'snapshot?': { time: whole }, 'archive?': volume, 'volume?': volume, 'pool?': { size: whole, members: [text] },
  'disk?': { 'serial?': text, 'wwn?': text, 'model?': text, size: whole }, 'plan?': text,
};

const onlyOfMachines = ['smbios_uuid', 'vmgenid', 'ctime'];
const subjects = ['snapshot', 'archive', 'volume', 'pool', 'disk'];

export function checkExpectations(order) {
  const { expect, target } = order;
  checkForms(expect);
  for (const name of Object.keys(expect)) {
    const lacksGuest = Object.hasOwn(ofGuest, `${name}?`) && !target.guest;
    const wrongGuestType = onlyOfMachines.includes(name) && target.guest?.type === 'lxc';
    if (lacksGuest || wrongGuestType) {
      throw new Malformed(`expect.${name}`, 'the target has no such thing');
    }
  }
  if (expect.run && !classOf(order).run) throw new Malformed('expect.run', `${order.class} is not about one run of a guest`);
  checkSubject(order);
  if (classOf(order).benign || !target.guest) return;
  for (const name of identity(order)) {
    if (!Object.hasOwn(expect, name)) {
      throw new Malformed(`expect.${name}`, 'missing: it distinguishes the guest from a later one with the same number');
    }
  }
}

// identity names what an order must expect of a guest.
function identity({ expect, target, set_aside }) {
  const has = name => Object.hasOwn(expect, name);
  const config = has('writ_id') || set_aside ? [] : ['digest']; // the marks of the recycle bin change the digest
  if (target.guest.type !== 'qemu') return ['volumes', 'name', 'macs', ...config];
  if (has('smbios_uuid') || has('vmgenid')) return ['volumes'];
  if (expect.macs?.length || has('ctime')) return ['volumes', 'macs', ...config];
  return ['volumes', 'smbios_uuid'];
}

function checkForms(expect) {
  const forms = {
    name: isText, smbios_uuid: isUUID, vmgenid: isUUID, digest: isHex(40), writ_id: isHex(32), plan: isHex(64),
    status: s => s === 'running' || s === 'stopped',
    ctime: isMoment,
    macs: list => list.length <= 256 && list.every(isMAC),
    volumes: isSorted,
    uid: s => /^[a-z2-7]{20}$/.test(s),
    rtime: isMoment,
    run: ({ started, pid = 1 }) => isMoment(started) && pid >= 1,
  };
  for (const [name, right] of Object.entries(forms)) {
    if (Object.hasOwn(expect, name) && !right(expect[name])) throw new Malformed(`expect.${name}`, 'invalid value');
  }
  if (expect.rtime && !expect.uid) throw new Malformed('expect.uid', 'missing: an rtime belongs to a uid');
}

const isMoment = seconds => seconds >= 1;
const isSize = bytes => bytes >= 0;

function isSorted(list) {
  const followsPrevious = i => i === 0 || compare(list[i - 1], list[i]) < 0;
  return list.length <= 256 && list.every((item, i) => isText(item) && followsPrevious(i));
}

// checkSubject validates the snapshot, archive, volume, pool or disk that an order is bound to.
function checkSubject(order) {
  const must = classOf(order).expects, { expect } = order;
  for (const name of subjects) {
    if (Object.hasOwn(expect, name) !== (name === must)) {
      throw new Malformed(`expect.${name}`, name === must ? 'missing' : `${order.class} is not about one`);
    }
  }
  if (!must) return;
  const subject = expect[must];
  const rules = {
    time: isMoment, ctime: isMoment, size: isSize, serial: isText, wwn: isText, model: isText,
    members: list => list.length > 0 && isSorted(list),
  };
  const valid = Object.entries(rules).every(([name, rule]) => subject[name] === undefined || rule(subject[name]));
  const unidentifiedDisk = must === 'disk' && subject.serial === undefined && subject.wwn === undefined;
  if (!valid || unidentifiedDisk) throw new Malformed(`expect.${must}`, 'invalid value');
}
