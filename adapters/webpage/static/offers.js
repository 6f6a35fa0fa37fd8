// The backups and storages that a form offers for a guest. People can still type what the lists lack, so a failed read only adds a hint.

import { sized } from './facts.js';
import { isOwnerUnknown, missingIn } from './phrases.js';
import { instantText } from './time.js';

/**
 * @typedef {{options: string[][], hint: string}} Offers values with their texts, and what the list lacks
 * @typedef {{kind: string, name: string, made?: string, size?: number, note?: string, verification?: string}} Backup
 * @typedef {(path: string) => Promise<any>} Get
 */

/**
 * readBackups offers the backups with a guest's number, the newest first.
 * @param {Get} get
 * @param {{vmid: number}} guest
 * @returns {Promise<Offers>}
 */
export async function readBackups(get, { vmid }) {
  const list = await get(`/v1/backups?vmid=${vmid}`).catch(() => undefined);
  /** @type {{backups: Backup[], unknown: unknown[]} | undefined} */
  const found = list?.guests[0];
  if (!found) return { options: [], hint: 'Its backups can’t be listed' };

  const backups = found.backups.filter(b => ['backup', 'other-backup'].includes(b.kind))
    .sort((a, b) => (b.made ?? '').localeCompare(a.made ?? ''));
  const hint = found.unknown.length > 0 ? 'writ hasn’t seen every storage' : backups.length === 0 ? 'No backup has its number' : '';
  return { options: backups.map(b => [b.name, backupText(b)]), hint };
}

/**
 * backupText begins with what is wrong with a backup, because a phone cuts off the end.
 * @param {Backup} backup
 */
function backupText(backup) {
  const { kind, name, made, size, verification } = backup, missing = missingIn(backup);
  const flaw = kind === 'other-backup' ? 'Of another guest'
    : isOwnerUnknown(backup) ? 'Maybe of another guest'
    : verification === 'failed' ? 'Damaged' : missing && `Without ${missing}`;

  const facts = [made ? `${instantText(made)}, on ${name.split(':')[0]}` : name, size && sized(size)].filter(Boolean).join(', ');
  return flaw ? `${flaw}: ${facts}` : facts;
}

/**
 * readStorages offers the storages of a node that take any of some content types, such as images.
 * @param {Get} get
 * @param {string | undefined} node
 * @param {string[]} types
 * @returns {Promise<Offers>}
 */
export async function readStorages(get, node, types) {
  /** @type {{storages: {name: string, content: string[]}[]} | undefined} */
  const list = node && await get(`/v1/storages?node=${encodeURIComponent(node)}`).catch(() => undefined);
  if (!list) return { options: [], hint: 'The storages can’t be listed' };

  return { options: list.storages.filter(s => s.content.some(type => types.includes(type))).map(s => [s.name, s.name]), hint: '' };
}
