// What happened in an operation: each event of its record in plain words, with the exact data.

import { byDay, time } from './time.js';
import { element } from './element.js';
import { isCaller, isUnexpected, obstaclesIn } from './phrases.js';
import { askerText, fullStop, listText, quotedReason } from './words.js';

const people = signers => listText([...new Set((signers ?? []).map(s => s.person))]);

// The message and the evidence of a settled operation only repeat this reason.
const settledBy = r => `${people(r.signers)} settled it: “${r.reason}”.`;

const machineText = seen => seen?.smbios_uuid ? `SMBIOS UUID ${seen.smbios_uuid}` : seen?.name ?? '';

const through = ({ asked_by: caller, requested_by: person }) => caller === person ? '' : `, through ${caller}`;

const failures = {
  none: 'It failed, and nothing was changed',
  partial: 'It failed half-way',
  unknown: 'It ended, but its effect is unknown',
  done: 'It failed, but took effect',
};

const keepWords = { kept: 'kept the guest', 'too-late': 'tried to keep the guest' };

const tellers = {
  OpStarted: e => [{
    text: e.keyless ? `${e.submitted_by} started it. It takes nothing away, so policy ${e.policy_serial} needs no signature.`
      : e.standing ? `${e.submitted_by} started it under the standing order ${e.standing.order.slice(0, 8)}, ` +
        `which ${people(e.signers)} signed.`
        : `Enough people had approved: ${people(e.signers)}, as ${e.role}. Policy ${e.policy_serial} allows it.`,
  }],
  OpLaunching: (e, { signed }) => [
    {
      text: !signed ? 'writ checked the target once more.'
        : e.target?.guest ? 'It was still the machine that they had signed for.' : 'It was still what they had signed for.',
      exact: machineText(e.observed),
    },
    {
      text: 'The call went on record, and then to Proxmox VE, once.',
      exact: `${e.request.method} ${e.request.path}${e.request.query ? `?${e.request.query}` : ''}`,
    },
  ],
  OpTaskRunning: e => [e.upid
    ? { text: e.adopted ? 'The answer was lost, and writ found the task.' : 'Proxmox VE started the task.', exact: e.upid }
    : { text: e.adopted ? 'No task is on record.' : 'Proxmox VE answered at once, without a task.' }],
  OpSucceeded: e => [{
    text: e.resolution ? `It was done. ${settledBy(e.resolution)}` : fullStop(e.evidence.reasons.join('; ')),
    exact: e.residue?.length > 0 ? `left behind: ${e.residue.join(', ')}` : '',
    colour: 'final',
  }],
  OpFailed: (e, { signed }) => [e.kind === 'precondition' && e.effect === 'none' && obstaclesIn(e.message).some(isUnexpected)
    ? {
      text: `writ looked before it acted, found something else than ${signed ? 'people had signed for' : 'expected'}, and sent nothing.`,
      colour: 'safe',
    }
    : {
      text: (failures[e.effect] ?? 'It failed') + (e.resolution ? `. ${settledBy(e.resolution)}` : `: ${fullStop(e.message)}`),
      exact: (e.resolution ? e.evidence?.reasons : e.log_tail)?.join('\n'), colour: e.effect === 'unknown' ? 'look' : 'harm',
    }],
  OpVoided: (e, { end, name }) =>
    [{ text: isCaller(e.voided_by)
      ? `${e.voided_by} ${keepWords[end] ?? 'declined it'}${quotedReason(e.reason, ': ')}. It can never run.`
      : `${fullStop(e.reason, name)} It can never run.` }],
  OpFenced: e => [{
    text: !e.protection ? 'writ holds a late call back.'
      : e.protection.after.startsWith('planned:') ? 'writ is about to protect the guest against a late call.'
        : 'writ protected the guest, so that a late call does nothing.',
  }],
  OpFenceReleased: e =>
    [{ text: `${e.lifted ? 'writ removed the protection' : 'The protection is left to people'}: ${fullStop(e.reason)}` }],
};

// storyOf returns what happened in an operation, in order. `end` is how it has ended, as accountOf says, and `name` is its guest's.
export const storyOf = (events, end, name = '') => events.flatMap(({ at, type, data, revision }) => {
  const signed = events.some(e => e.type === 'OpStarted' && e.data?.signers?.length > 0 && !e.data.standing);
  const lines = (data && tellers[type]?.(data, { end, signed, name })) || [{ text: `${type}, which this page can’t read.` }];
  return lines.map((line, i) => ({ at, key: `${revision}.${i}`, event: i === lines.length - 1 && type, ...line }));
});

// storyOfRequest returns what happened before that, if there was a request.
export const storyOfRequest = request => [
  {
    at: request.made_at,
    key: 'asked',
    text: request.origin?.kind === 'tool' ? `${askerText(request)} requested it.` : `${request.requested_by} requested it${through(request)}.`,
  },
  ...request.approvals.map(a => ({
    at: a.at,
    key: `signed ${a.person}`,
    colour: 'yours',
    text: `${a.person} approved it ${a.off_web ? 'in a terminal' : 'with a passkey'}.`,
  })),
  ...request.set_aside_at ? [{ at: request.set_aside_at, key: 'set aside', text: 'It was put into the recycle bin.' }] : [],
].sort((a, b) => Date.parse(a.at) - Date.parse(b.at));

// story shows lines under the days on which they happened. It only names a single day with `dated`.
export function story(lines, dated = false) {
  return byDay(lines, line => line.at).map(([day, of], _, days) => [
    (dated || days.length > 1) && element('h3', { key: day }, day),
    element('ol', { class: 'story', key: `on ${day}` }, of.map(storyLine)),
  ]);
}

const storyLine = ({ at, key, text, event, exact, colour }) => element('li', { key, class: colour }, time(at, 'seconds'),
  element('div', {},
    colour === 'final' ? element('b', {}, text) : text,
    event && [' ', element('span', { class: 'event' }, event)],
    exact && element('code', {}, exact)));
