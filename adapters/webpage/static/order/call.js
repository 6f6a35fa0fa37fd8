// A host-call: one call of Proxmox VE's API that people approve exactly as it is. The rules and words are those of
// domain/op/call.go and callwords.go.

import { calls } from './classes.js';
import { Malformed } from './strict.js';
import { isNode, isStorage, isVolume } from './text.js';

const isVMID = text => /^[1-9]\d{2,8}$/.test(text);

const inPath = {
  node: text => isNode(text) && text !== 'localhost',
  vmid: isVMID,
  storage: isStorage,
  volume: (text, { storage }) => isVolume(text) && text.startsWith(`${storage}:`),
  id: text => /^[A-Za-z0-9][A-Za-z0-9_:.-]{0,127}$/.test(text),
  name: text => /^\.?[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}$/.test(text),
};

// fitPath returns the values in a path, or undefined if it is another path.
function fitPath(template, path) {
  const names = template.split('/'), all = path.split('/'), named = /** @type {Record<string, string>} */ ({});
  const parts = [...all.slice(0, names.length - 1), all.slice(names.length - 1).join('/')];
  const fits = all.length >= names.length && names.every((name, i) => {
    if (!name.startsWith('{')) return name === parts[i];
    named[name.slice(1, -1)] = parts[i];
    return inPath[name.slice(1, -1)](parts[i], named);
  });
  return fits ? named : undefined;
}

// Values stay encoded, because they may not be valid UTF-8. isEncoded accepts only the encoding that the service writes.
const isEncoded = text => /^([A-Za-z0-9_.~+-]|%[0-9A-F]{2})*$/.test(text) &&
  (text.match(/%../g) ?? []).every(escape => !/[A-Za-z0-9_.~ -]/.test(String.fromCharCode(parseInt(escape.slice(1), 16))));

// parseForm returns a map from each name to its encoded values.
function parseForm(field, text = '') {
  const form = new Map();
  let last = '';
  for (const pair of text === '' ? [] : text.split('&')) {
    const [, name, value] = /^([a-z][a-z0-9_-]{0,63})=([^]*)$/.exec(pair) ?? [];
    const wellFormed = name !== undefined && isEncoded(value);
    if (!wellFormed || name < last || text.length > 8192) throw new Malformed(field, 'not URL-encoded and sorted by name');
    form.set(name, [...form.get(name) ?? [], value]);
    last = name;
  }
  return form;
}

// parseCall returns the listed call of a host-call's parameters, with its values.
export function parseCall(params) {
  const [, method, path] = /^(\S+) ([^]*)$/.exec(params.call ?? '') ?? [];
  const samePath = calls.filter(c => c.method === method && fitPath(c.path, path));
  const pairs = (params.form ?? '').split('&');
  const hasRequiredValues = c => Object.entries(c.must ?? {}).every(([name, only]) => !only || pairs.includes(`${name}=${only}`));
  const listed = samePath.findLast(c => hasRequiredValues(c) && (params.form ?? '').includes(c.formHas ?? '')) ?? samePath[0];
  if (!listed) throw new Malformed('params.call', 'not a call that people can approve');
  const call = {
    ...listed,
    at: path,
    named: /** @type {Record<string, string>} */ (fitPath(listed.path, path)),
    form: parseForm('params.form', params.form),
    old: parseForm('params.old', params.old),
  };
  const complete = Object.keys(call.must ?? {}).every(name => call.form.has(name));
  const allowed = [...call.form].every(([name, values]) => allowsParameter(call, name, values));
  if (!complete || !allowed) throw new Malformed('params.form', 'not the parameters of this call');
  return { ...call, ...wording(call) };
}

/**
 * wording returns the words for a call that gives a storage other content-dirs. The loss of older backups is only left out if the
 * signed values rule it out.
 * @param {{folders?: object, foldersAndMore?: object, form: Map<string, string[]>, old: Map<string, string[]>}} call
 * @returns {object | undefined} undefined for any other call
 */
function wording({ folders, foldersAndMore, form, old }) {
  if (!folders) return undefined;

  /** @param {string} name */
  const setting = name => joined(form.has(name) || deletedBy(form).includes(name) ? form.get(name) : old.get(name));
  const hadBackupFolder = joined(old.get('content-dirs')).includes('backup%3D');
  const hasBackupFolder = setting('content-dirs').includes('backup%3D');
  if (!old.has('also-at-risk') && hadBackupFolder === hasBackupFolder) return undefined;

  const mayTakeBackups = setting('content') === '' || setting('content').includes('backup');
  const hasRule = form.has('prune-backups') || form.has('maxfiles');
  const changesMore = hadBackupFolder || hasBackupFolder || changes({ form, old }).length > 1;
  return (mayTakeBackups || hasRule) && changesMore ? foldersAndMore : folders;
}

// allowsParameter reports whether a call's form may contain this parameter with these values.
function allowsParameter(call, name, values) {
  if (Object.hasOwn(call.named, name)) return false; // the path already has it
  if (name === 'digest' || name === 'skiplock') return false;
  const listed = new Map(Object.entries({ ...call.must, ...call.may }));
  const listedAndSingle = listed.has(name) && values.length === 1;
  if (!call.open && !listedAndSingle) return false;
  const fixedValue = listed.get(name);
  if (fixedValue && values[0] !== fixedValue) return false;
  return name !== 'target-vmid' || isVMID(values[0]);
}

const isCaller = text => /^[!-~]{1,128}@[A-Za-z][A-Za-z0-9._-]{1,63}(![A-Za-z][A-Za-z0-9._-]{1,63})?$/.test(text);

// checkCall validates a host-call, whose target must be the one that its call names.
export function checkCall({ params, target: { node, guest, volume, pool, disk } }) {
  const { named, at } = parseCall(params);
  if (!isCaller(params.caller ?? '')) throw new Malformed('params.caller', 'not a user or token of the host');
  const sameGuest = named.vmid ? guest?.vmid === Number(named.vmid) && guest.type === at.split('/')[3] : !guest;
  const sameNode = node === (named.node ?? node);
  const sameTarget = sameGuest && sameNode && volume === named.volume;
  if (!sameTarget || pool || disk) throw new Malformed('target', 'not what the call is about');
}

// say fills in the placeholders of one of a call's texts. `target` describes the target.
export function say(call, text, target) {
  const valueOf = name => call.named[name] ?? call.form.get(name)?.[0] ?? '';
  return text.replace(/\{([a-z-]+)\}/g, (_, name) => name === 'target' ? target : valueOf(name));
}

const joined = values => (values ?? []).join('%2C');

/** @type {(form: Map<string, string[]>) => string[]} */
const deletedBy = form => joined(form.get('delete')).replace(/%../g, ' ').match(/[A-Za-z0-9_-]+/g) ?? [];

// shown quotes a value. It stays encoded unless it only has Latin characters, none of which can deceive a signer.
function shown(encoded) {
  try {
    const text = decodeURIComponent(encoded.replaceAll('+', ' '));
    return /^[ -~\u00c0-\u024f]*$/.test(text) ? JSON.stringify(text) : encoded;
  } catch {
    return encoded; // not UTF-8
  }
}

// changes describes each setting that a call changes, with its old value. The old values leave out settings that may be
// secret, so removing one that isn't among them may be a change, too.
export function changes({ form, old }) {
  const names = [...new Set([...deletedBy(form), ...form.keys()])].sort().filter(name => name !== 'delete');
  const unknown = names.filter(name => !form.has(name) && !old.has(name));
  const all = names.flatMap(name => {
    const now = joined(form.get(name)), before = joined(old.get(name));
    const unchanged = form.has(name) && old.has(name) && now === before;
    if (unknown.includes(name) || unchanged) return [];
    if (!form.has(name)) return `${name}: ${shown(before)} is removed`;
    return old.has(name) ? `${name}: ${shown(before)} becomes ${shown(now)}` : `${name}: ${shown(now)}`;
  });
  return unknown.length > 0 ? [...all, `removed, if set: ${unknown.join(', ')}`] : all;
}

// oldValues lists what the host must still have, as names and values.
export const oldValues = ({ old }) => [...old].map(([name, values]) => [name, shown(joined(values))]);

// callTitle describes a host-call in lists, such as 'Reboot node pve1'. It is undefined if the parameters aren't known.
export function callTitle(params = {}) {
  try {
    const call = parseCall(params);
    return say(call, call.title, '');
  } catch {
    return undefined;
  }
}
