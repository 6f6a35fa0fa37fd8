// What writ knows of a guest, and no signature covers. What isn't known is left out.

import { element, hostLink, icon } from './element.js';
import { roundSize } from './order/words.js';
import { isOwnerUnknown, isRestored, missingIn } from './phrases.js';
import { dayText, spanText, time } from './time.js';

export const factList = pairs => element('dl', { class: 'facts' }, pairs.filter(([, ...value]) => value.flat(Infinity).some(Boolean))
  .map(([name, ...value]) => element('div', { key: name }, element('dt', {}, name), element('dd', {}, value))));

// stateText colours a state: 'look' for what deserves attention, 'safe' for what is fine.
export const stateText = (colour, text, ...more) => element('span', { class: colour }, element('span', { class: 'state' }, text), more);

// describe asks Proxmox VE about a guest. It returns undefined if it gets no answer.
export const describe = (get, vmid) => get(`/v1/guests/${vmid}`).catch(() => undefined);

export const upText = ({ uptime }) => uptime > 0 ? `up ${spanText(uptime * 1000)}` : '';

// guestFacts are about a guest as describe returns it.
export function guestFacts(guest) {
  if (!guest) return [];
  const { cores, memory, tags } = guest;
  const parts = [cores && `${cores}\u00a0core${cores === 1 ? '' : 's'}`, memory && `${sized(memory)} memory`, disksText(guest)];
  return [
    ['State', powerText(guest)],
    ['Traffic', trafficText(guest)], ['Size', parts.filter(Boolean).join(', ')],
    ['Tags', tags.length > 0 && element('ul', { class: 'tags' }, tags.map(t => element('li', {}, t)))],
  ];
}

// guestSummary says in a line how a guest is now. `snapshots` is given if no frame shows the guest's disks and snapshots.
export function guestSummary(guest, snapshots) {
  if (!guest) return undefined;
  const more = [snapshots && disksText(guest),
    snapshots?.length > 0 && `${snapshots.length}\u00a0snapshot${snapshots.length === 1 ? '' : 's'}`,
    guest.tags.length > 0 && `tagged ${guest.tags.join(', ')}`];
  return [powerText(guest), more.filter(Boolean).map(text => `, ${text}`)];
}

const disksText = ({ disks, size }) => disks > 0 && `${size ? sized(size) : 'unknown size'} on ${disks}\u00a0disk${disks === 1 ? '' : 's'}`;

const powerText = guest => ({
  running: stateText('look', 'Running', upText(guest) && `, ${upText(guest)}`),
  paused: stateText('look', 'Paused'),
  stopped: 'Switched off',
})[guest.state] ?? 'Unknown';

export const sized = bytes => roundSize(bytes).replace(' ', '\u00a0');

// trafficText says since when a guest is hardly used, or how much it sends and receives.
export function trafficText({ traffic = [] }) {
  if (traffic.length < 2) return '';
  const most = Math.max(...traffic.map(d => d.bytes)), busy = traffic.findLastIndex(d => d.bytes > most / 20);
  if (most === 0) return 'None';
  if (traffic.length - busy > 7) return `Almost none since ${dayText(new Date(traffic[busy + 1].day))}`;
  return `About ${sized(traffic.reduce((n, d) => n + d.bytes, 0) / traffic.length)} a day`;
}

/**
 * isAboutBackups reports whether a gap in a plan may hide backups.
 * @param {{ kind?: string }} gap
 */
export const isAboutBackups = gap => gap.kind === 'backups';

// backupOf returns the guest's newest backup in a plan, 'none' or 'unknown'. Earlier guests with its number can have backups, too.
// For a restore, it returns the backup that is restored, unless that is another guest's.
export function backupOf({ remains, unknown }) {
  const restored = remains.find(i => i.kind === 'backup' && isRestored(i));
  if (restored) return isOwnerUnknown(restored) ? 'unknown' : restored;
  const backups = remains.filter(i => i.kind === 'backup').sort((a, b) => (a.made ?? '') < (b.made ?? '') ? 1 : -1);
  return backups.find(b => !isOwnerUnknown(b)) ?? (backups.length > 0 || unknown.some(isAboutBackups) ? 'unknown' : 'none');
}

const whyBackupUnknown = ({ unknown }) =>
  unknown.some(isAboutBackups) ? 'writ hasn’t seen every storage' : 'writ can’t tell whether the backups are of this guest';

// backupWarning warns if a guest would be lost without a good backup.
export function backupWarning(plan) {
  if (plan.class !== 'guest-destroy') return undefined;
  const backup = backupOf(plan), missing = missingIn(backup);
  if (backup === 'none') return { title: 'There is no backup' };
  if (backup === 'unknown') return { title: 'There may be no backup', more: `${whyBackupUnknown(plan)}.` };
  if (backup.verification === 'failed') return { title: 'The backup is damaged' };
  return missing && { title: 'The backup is incomplete', more: `It lacks ${missing}.`, lacks: missing };
}

// planWarnings are the service's own warnings about a restore or rollback.
export const planWarnings = ({ warnings = [] }) => warnings.map(({ title, text }) => ({ title, more: text }));

// lastBackupWarning is the service's warning that deletions leave an existing guest without a backup.
export const lastBackupWarning = ({ last_backup: warning }) => warning && { title: warning.title, more: warning.text };

// pruneWarnings says which backup jobs delete the guest's older backups while it waits, and how to stop each.
export const pruneWarnings = ({ remains }) => remains.filter(i => i.kind === 'active-job' && i.note)
  .map(i => ({ title: `Job ${i.name} deletes older backups`, more: `${i.note}.` }));

// addressWarnings says which other guests may lose their IP addresses.
export const addressWarnings = ({ remains }) => remains.filter(i => i.kind === 'sdn-address')
  .map(i => ({ title: 'Another guest may lose its IP address', more: `${i.note}.` }));

// backupFact says whether a guest has a backup. The page doesn't poll the host, so an old answer names its time.
export const backupFact = plan =>
  [backupState(plan), Date.now() - Date.parse(plan.read_at) > 60_000 && [' (checked ', time(plan.read_at), ')']];

function backupState(plan) {
  const backup = backupOf(plan);
  if (backup === 'none') return stateText('look', 'None');
  if (backup === 'unknown') return stateText('look', 'Unknown', `: ${whyBackupUnknown(plan)}`);
  const at = backup.made && [', ', time(backup.made, 'within')], missing = missingIn(backup);
  if (backup.verification === 'failed') return stateText('harm', 'Damaged', at);
  if (missing) return stateText('look', 'Incomplete', at, `, without ${missing}`);
  return backup.verification === 'ok' ? stateText('safe', 'Verified', at) : [stateText('safe', 'Yes'), at];
}

// inHost leads to a page of Proxmox VE's web interface, such as 'qemu/105', if its address is known.
export const inHost = ({ proxmox_url: url }, page, attributes, ...children) =>
  url && hostLink(`${url.replace(/\/$/, '')}/#v1:0:=${page}`, attributes, ...children);

export const openInHost = (session, { type, vmid }) => inHost(session, `${type}/${vmid}`, {}, 'Open in Proxmox VE ', icon('out'));
