// Operations in plain words, for headlines and lists. People who sign read the order itself (order/).

import { element } from './element.js';
import { callTitle } from './order/call.js';
import { classes } from './order/classes.js';
import {
  decodeObstacle, differenceOf, isAnotherGuest, isStillRunning, isUnexpected, isUnprotected, obstaclesIn, withoutDialError,
  withoutDigests,
} from './phrases.js';
import { beforeReason, rewordings } from './rewordings.js';
import { withReadersTimes } from './time.js';

export const classOf = op => classes.find(({ name }) => name === op.class);

const pools = { zfs: 'ZFS pool', lvm: 'volume group', lvmthin: 'thin pool', directory: 'directory' };

// targetText names what an operation acts on: 'web-3', or 'virtual machine 105' without a name.
export function targetText({ class: cls, target, name }) {
  const { guest, volume, pool, disk, node } = target ?? {};
  if (guest) return name || `${kindText(guest)} ${guest.vmid}`;
  if (volume) return `${cls === 'backup-delete' ? 'backup' : 'volume'} ${volume}`;
  if (pool) return `${pools[pool.kind] ?? 'pool'} ${pool.name} on ${node}`;
  if (disk) return `disk ${disk} on ${node}`;
  if (cls === 'host-call') return 'the cluster';
  return '';
}

export const kindText = ({ type }) => type === 'lxc' ? 'container' : 'virtual machine';

// askerText names the author of a request's reason, which may be a tool or an AI agent.
export function askerText(r) {
  if (r.by_agent) return `AI agent ${r.asked_by}${r.asked_by === r.requested_by ? '' : `, for ${r.requested_by},`}`;
  const isByNamedTool = r.origin?.kind === 'tool' && !r.asked_by.includes('@'); // as in request.Origin.ShownRequester
  return isByNamedTool ? r.asked_by : r.requested_by;
}

// titleOf describes a host-call. Lists of requests have no parameters, and use the service's words.
const titleOf = op => op.params ? callTitle(op.params) : op.title;

// objectText names what happens to something: 'web-3', 'snapshot “before” of web-3'.
export function objectText(op) {
  const part = classOf(op)?.part, { snapshot } = op.params ?? {};
  const target = targetText(op);
  if (op.class === 'host-call') return titleOf(op) ? `“${titleOf(op)}”` : `a change of ${target}`;
  if (op.class === 'snapshot-delete') return snapshot ? `snapshot “${snapshot}” of ${target}` : `a snapshot of ${target}`;
  return part ? `a ${part} of ${target}` : target;
}

function means(op) {
  const { snapshot } = op.params ?? {};
  if (op.class === 'snapshot-rollback') return snapshot ? ` to “${snapshot}”` : ' to a snapshot';
  if (op.params?.allow_identity_mismatch) return ' with a backup that may belong to another guest';
  return op.class === 'restore-overwrite' ? ' with a backup' : '';
}

// orderText returns what an operation is meant to do: 'Destroy web-3'.
export const orderText = op => (op.class === 'host-call' && titleOf(op)) || `${classOf(op)?.order ?? op.class} ${objectText(op)}${means(op)}`;

// doneText returns what an operation does to its object: 'destroyed'.
export const doneText = op => `${classOf(op)?.outcome ?? `changed (${op.class})`}${means(op)}`;

// questionText asks what people have to settle: 'Was web-3 destroyed?'
export const questionText = op => `Was ${objectText(op)} ${doneText(op)}?`;

// statusWord returns a status in the API's own word: its outcome, or else its phase.
export const statusWord = status => status?.outcome ?? status?.phase;

// Why an operation can't run. The service's texts begin with a field, such as 'status: the guest is
// running; stop it first'. Each of these says it of a guest.
export const guestObstacles = new Map(Object.entries({
  status: 'is still running', protection: 'is protected in Proxmox VE', lock: 'is locked', ha: 'is managed by HA',
  clones: 'has linked clones',
  users: 'has disks that other guests use', replication: 'is replicated', run: 'was restarted since the request', template: 'is a template',
}));

// namesIn returns the name that people had signed for, and the one that writ found, if a failure says that they differ.
export const namesIn = why => obstaclesIn(why).map(differenceOf).find(d => d?.member === 'name');

// unfit is the headline of obstacles without one of their own.
export const unfit = 'This can’t run now';

// obstacleOf turns such a text into a headline about the target and what to do.
export function obstacleOf(text, op) {
  const obstacle = decodeObstacle(text), { field, text: rest } = obstacle;
  const what = sentence(targetText(op));
  if (field === 'status' && !isStillRunning(obstacle)) return { title: `${what} can’t be ${doneText(op)} now`, more: fullStop(rest) };
  if (isAnotherGuest(obstacle)) {
    return {
      title: `${what} is another machine`,
      more: 'It has the number that the request names, and isn’t the machine that was there before.',
    };
  }
  if (isUnexpected(obstacle)) return { title: `${what} has changed since the request`, more: fullStop(withoutDigests(rest)) };
  if (isUnprotected(obstacle)) return { title: `${what} is no longer protected`, more: fullStop(rest) };
  if (guestObstacles.has(field)) {
    return { title: `${what} ${guestObstacles.get(field)}`, more: fullStop(rest.split('; ').slice(1).join('; ') || rest) };
  }
  return { title: unfit, more: fullStop(withoutDialError(rest)) };
}

// interruptionOf warns if an operation also stops the running guest. Orders to stop it say so themselves.
export function interruptionOf({ class: name, plan: { stops } }) {
  if (name === 'host-call' && stops.length > 0) {
    return {
      title: `${countText(stops.length, 'guest is', 'guests are')} running there`,
      more: `${listText(stops.map(s => s.name))} will be shut down, unless HA moves them.`,
    };
  }
  if (stops.length === 0 || /^guest-(stop|shutdown|reboot|reset)$/.test(name)) return undefined;
  return { title: 'It is running, and will be interrupted', more: fullStop(`it ${stops[0].note.replace(/^as /, 'is stopped as ')}`) };
}

// noReason is on record if people decline or keep without a reason.
export const noReason = 'no reason given';

// quotedReason quotes why a person said no, after a prefix. It is empty for the reasons that writ fills in.
export const quotedReason = (reason, prefix = '') =>
  !reason || [noReason, 'it is needed', 'the request was withdrawn'].includes(reason) ? '' : `${prefix}“${reason}”`;

/**
 * named keeps a guest's name in a text on one line. Longer names may break.
 * @param {string} text
 * @param {{name?: string}} [guest]
 */
export function named(text, { name } = {}) {
  if (!name || name.length > 24 || !text.includes(name)) return text;
  const at = text.indexOf(name);
  return [text.slice(0, at), element('span', { class: 'guest' }, name), text.slice(at + name.length)];
}

// capital begins a text with a capital letter, unless it begins with the given name, with another name such as build-14,
// alice@pve or local:backup/…, or with a field such as expires_at.
export function capital(text, name = '') {
  const beginsWithName = (name && text.startsWith(`${name} `)) || /^[a-z][\w.-]*(\d|[@/]|:\S)|^[a-z]+[_.][\w.]+:/.test(text);
  return beginsWithName ? text : text.slice(0, 1).toUpperCase() + text.slice(1);
}

const recordedPhrases = new RegExp([...rewordings.keys()].map(phrase => phrase.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')).join('|'), 'g');

/**
 * plain puts a text of the service into everyday words, up to where it quotes a person's reason.
 * @param {string} text
 */
export function plain(text) {
  const found = beforeReason.exec(text);
  const end = found ? found.index + found[0].length : text.length;
  return withReadersTimes(text.slice(0, end).replace(recordedPhrases, phrase => /** @type {string} */ (rewordings.get(phrase))) +
    text.slice(end));
}

// fullStop makes a sentence of a text of the service.
export const fullStop = (text, name = '') => text && `${capital(plain(text), name)}${/[.!?”]$/.test(text) ? '' : '.'}`;

/**
 * guestWhy makes a sentence of why a guest is in its state. After a keep, that begins with a person's reason, whose words stay.
 * @param {string | undefined} state
 * @param {string} why
 * @param {string} name the guest's
 */
export function guestWhy(state, why = '', name = '') {
  why = withoutDialError(why);
  if (state !== 'leaving' && state !== 'kept') return fullStop(why, name);
  return why && `${capital(withReadersTimes(why), name)}${/[.!?”]$/.test(why) ? '' : '.'}`;
}

// sentence begins with a capital letter, unless it begins with a guest's name.
export const sentence = text =>
  /^(a|the|snapshot|virtual machine|container|volume|backup|disk|thin pool|directory) /.test(text) ? capital(text) : text;

const numbers = ['No', 'One', 'Two', 'Three', 'Four', 'Five', 'Six', 'Seven', 'Eight', 'Nine', 'Ten', 'Eleven', 'Twelve'];

// countText counts things at the beginning of a sentence: 'Two requests', '14 requests'.
export const countText = (n, one, many) => `${numbers[n] ?? n.toLocaleString('en')} ${n === 1 ? one : many}`;

// listText joins names: 'alice, bob and carol'.
export const listText = (names, last = 'and') =>
  names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} ${last} ${names.at(-1)}`;

// shortList lists as many names as fit on a phone.
export const shortList = names => listText(names.length > 3 ? [...names.slice(0, 2), `${names.length - 2} more`] : names);

/**
 * signersText says whose signatures are missing, such as "alice or bob", or "2 of alice, bob and carol".
 * @param {string[]} people who may sign
 * @param {number} missing how many of them must
 */
export function signersText(people, missing) {
  if (missing <= 1) return listText(people, 'or');
  return missing < people.length ? `${missing} of ${listText(people)}` : listText(people);
}

// underOrderOf names the people whose standing order allowed an operation. They have not approved the operation itself.
export const underOrderOf = people => people?.length > 0 ? `under ${listText(people)}’s standing order` : 'under a standing order';

/**
 * holdText says what stops an order even on its day, and with all approvals. It is empty if nothing does.
 * @param {{status?: {blocked?: boolean, waits_for?: string, also_waits_for?: string}}} order
 */
export const holdText = ({ status: { blocked, waits_for: need, also_waits_for: later } = {} }) =>
  blocked ? 'Its request can’t run' : holds[need ?? ''] ?? holds[later ?? ''] ?? '';

const holds = { unfreeze: 'Not during the freeze', resume: 'Not while writ is halted', obstacle: 'Held back' };

// comingDay returns when an order runs at the earliest. It is false unless that day lies ahead, and nothing holds the order.
export const comingDay = ({ status }) =>
  status?.phase === 'waiting' && !holdText({ status }) && Date.parse(status.runs_at) > Date.now() && status.runs_at;

// missingApprovals says which approvals an order lacks now.
export const missingApprovals = ({ status }) => status?.missing_approvals;

// lacksApproval reports whether an order needs another approval, perhaps because a key expires before its day.
export const lacksApproval = order => order.status?.waits_for === 'approval' || Boolean(missingApprovals(order));

// runsAt returns when an order runs at the earliest. Check holdText before you show it.
export const runsAt = order => order.status?.runs_at ?? order.runs_at ?? order.destroyed_at;

// isOpen reports whether a request can still be decided. A stranded one can only be declined.
export const isOpen = request => request.state === 'open' && request.status?.phase !== 'ended';

// isSubmitted reports whether the request has an operation of its own.
export const isSubmitted = request => request.state === 'submitted';

// guestState returns the state of an order's guest.
export const guestState = ({ status, wait }) => wait && (status?.phase === 'stranded' ? 'stranded' : status?.guest ?? wait.state);

/**
 * fateText says what happens to an approved guest in the recycle bin.
 * @param {{will_run?: boolean, waits_for?: string, blocked?: boolean}} [status]
 */
export function fateText({ will_run: willRun, waits_for: need, blocked } = {}) {
  const when = willRun ? 'On its day'
    : { backup: 'Once its day has come and it has a backup,', obstacle: 'Once nothing holds it back,' }[need ?? ''];
  return !blocked && when && `${when} it is destroyed for good, unless it is kept. `;
}
