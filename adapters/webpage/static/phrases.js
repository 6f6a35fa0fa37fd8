// The API returns some facts only as a phrase in a text. This is the only file of the page that looks for them. The
// service writes them in domain/op (obstacle.go, phrases.go), and the page's tests read what it writes.

// decodeObstacle splits an obstacle, such as 'lock: the guest is locked', into the field that is wrong and the text.
export function decodeObstacle(recorded) {
  const [, field = '', text = recorded] = /^([a-z][a-z_.]*): (.*)$/s.exec(recorded) ?? [];
  return { field, text };
}

// obstaclesIn returns the obstacles that the message of a failed operation lists.
export const obstaclesIn = (message = '') => message.split('; ').map(decodeObstacle).filter(o => o.field);

// isUnexpected reports whether an obstacle is something other than people had signed for.
export const isUnexpected = ({ field }) => field.startsWith('expect.');

// isAnotherGuest reports whether an obstacle is about which machine it is, and not only how it is configured.
export const isAnotherGuest = ({ field }) => ['expect.smbios_uuid', 'expect.writ_id', 'expect.uid', 'expect.rtime'].includes(field);

// isInUse reports whether an obstacle is about others that use the target.
export const isInUse = ({ field }) => ['users', 'clones'].includes(field) || field.startsWith('target.');

// isStillRunning reports whether the obstacle is that the guest is running, and not that it has another status.
export const isStillRunning = ({ field, text }) => field === 'status' && text.startsWith('the guest is running');

// isUnprotected reports whether the obstacle is that a guest in the recycle bin has lost its protection, and not that it has one.
export const isUnprotected = ({ field, text }) => field === 'protection' && text.startsWith('the guest is not protected');

// differenceOf returns the member, the signed value and the host's value of an unexpected obstacle, if it names them.
export function differenceOf({ field, text }) {
  const values = isUnexpected({ field }) && /^signed for (.*?), the host has (.*?)(?:;.*)?$/.exec(text);
  if (!values) return undefined;
  const [signed, found] = values.slice(1).map(value => value.replace(/^"(.*)"$/, '$1'));
  return { member: field.slice('expect.'.length), signed, found };
}

// isOwnerUnknown reports whether a backup may be of an earlier guest with the same number.
export const isOwnerUnknown = ({ note = '' }) => /can't tell whose it is|not checked whose it is/.test(note);

// isRestored reports whether a restore uses this backup.
export const isRestored = ({ note = '' }) => note.includes('this one is restored');

// missingIn returns the disks that a backup lacks.
export const missingIn = ({ note = '' }) => /WITHOUT ([^;]+)/.exec(note)?.[1];

/**
 * inPageWords replaces what a refusal says for programs and terminals.
 * @param {string} message
 */
export const inPageWords = message => withoutDialError(message)
  .replace(/ on the web page, or see writ freeze --help$|: see writ bin ls$/, '')
  .replace(/ \(sign in a role that grants it\)|allow\[\d+\]: /g, '')
  .replace(/vmid \d+ is not in \[(.*?)\]/g, 'the policy allows that for the numbers $1')
  .replace(/^((document\.)?set_aside|freeze): /, '')
  .replace(/: to continue as \S+, sign out and open the link again$/, '')
  .replace(/^missing, class \S+ requires it.*/, 'it is required')
  .replace(/^expected length >= 1$/, 'it is empty')
  .replace(/^expected length <= (\d+)$/, 'it may have at most $1 characters');

/**
 * withoutDialError shortens the words for a read of the host that has failed.
 * @param {string} text
 */
export const withoutDialError = text => text
  .replace(/GET \/\S+: (not sent: (connect to \S+: )?)?/g, '')
  .replace(/(\w+ "https?:[^"]*": )?dial tcp:? ([^;]*?): [^;]*/g, 'no connection ($2)');

/**
 * withoutDigests rewords an obstacle that only compares two digests.
 * @param {string} text
 */
export const withoutDigests = text => text.replace(
  /^signed for .*[0-9a-f]{40}.*[0-9a-f]{40}"?( \(.*?\))?(;.*)?$/s, 'it is no longer what the request describes$1. Request it again');

/**
 * partsOfReason splits a reason that the gateway has written into its own words, its warning, and its caller's claim.
 * @param {string} reason
 */
export function partsOfReason(reason) {
  const [, own = reason, warning, claim] = /^(.*?)(?:CAREFUL: (.*?))?(?:The caller says: “(.*)”)?$/s.exec(reason) ?? [];
  return { own: own.trim(), warning: warning?.trim(), claim };
}

// isCaller reports whether a recorded name is a caller's. The service's own names are in parentheses.
export const isCaller = name => !name.startsWith('(') || !name.endsWith(')');
