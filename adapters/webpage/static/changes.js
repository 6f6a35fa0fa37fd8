// Changes that passed the gateway, and attempts that it refused, in plain words.

import { capital, kindText } from './words.js';

/**
 * What calls do to a guest, by the end of their path. The first match counts.
 * @type {[RegExp, string][]}
 */
const toGuests = [
  [/^config$|^resize$|^move_(disk|volume)$/, 'changed'],
  [/^status\/start$/, 'started'],
  [/^status\/stop$/, 'stopped'],
  [/^status\/shutdown$/, 'shut down'],
  [/^status\/reboot$/, 'restarted'], [/^status\/reset$/, 'reset'], [/^status\/suspend$/, 'suspended'], [/^status\/resume$/, 'resumed'],
  [/^clone$/, 'cloned'], [/(^|_)migrate$/, 'migrated'], [/^template$/, 'turned into a template'],
  [/^snapshot$/, 'snapshotted'], [/^firewall\//, 'changed (firewall)'],
];

// changeText returns what a call did: 'web-1 was changed'. Calls without words of their own show their path.
export function changeText(c) {
  if (c.count) return capital(c.reason);
  if (c.outcome === 'refused' && c.status === 401) return 'A sign-in failed';
  const { what, how } = meaningOf(c);
  if (c.outcome === 'started') return `Proxmox VE began to ${beganText(what, how)}`; // writ doesn't follow the task
  return { refused: `${what} was not ${how}`, done: `${what} was ${how}`, failed: `${what} could not be ${how}`,
    running: `${what} is being ${how}` }[c.outcome] ?? `${what} may have been ${how}`;
}

const infinitives = {
  changed: 'change', started: 'start', stopped: 'stop', restarted: 'restart', suspended: 'suspend', resumed: 'resume', cloned: 'clone',
  migrated: 'migrate', turned: 'turn', snapshotted: 'snapshot', destroyed: 'destroy', created: 'create', deleted: 'delete', called: 'run',
};

// beganText turns 'A container' and 'created as 109' into 'create a container as 109'.
function beganText(what, how) {
  const [verb, ...rest] = how.split(' ');
  return [infinitives[verb] ?? verb, what.replace(/^(A|Container|Virtual) /, word => word.toLowerCase()), ...rest].join(' ');
}

function meaningOf({ method, path, params, name }) {
  const [, type, vmid, part] = /^\/nodes\/[^/]+\/(qemu|lxc)(?:\/(\d+)(?:\/(.+))?)?$/.exec(path) ?? [];
  const valueOf = of => params.find(p => p.name === of)?.value;
  if (vmid) {
    const how = part ? toGuests.find(([is]) => is.test(part))?.[1] : method === 'DELETE' && 'destroyed';
    if (how) return { what: name || `${type === 'lxc' ? 'Container' : 'Virtual machine'} ${vmid}`, how };
  } else if (type && method === 'POST') {
    return {
      what: valueOf('name') ?? valueOf('hostname') ?? `A ${kindText({ type })}`,
      how: `created${valueOf('vmid') ? ` as ${valueOf('vmid')}` : ''}`,
    };
  }
  return { what: path, how: { PUT: 'changed', DELETE: 'deleted' }[method] ?? 'called' };
}

const mostSettings = 4;

// settingsText returns what has changed: 'memory: 2048 → 4096'. Tools often send settings that stay as they are.
export function settingsText({ params }) {
  const removed = params.find(p => p.name === 'delete')?.value?.split(/[,; ]+/)
    .filter(name => name && !params.some(p => p.name === name)) ?? [];
  const texts = params.filter(p => !['delete', 'digest'].includes(p.name) && (p.value === undefined || p.value !== p.old))
    .map(({ name, value, old }) => {
      if (value !== undefined) return `${name}: ${old === undefined ? '' : `${old} → `}${value}`;
      return old === undefined ? `${name}: value not recorded` : `${name}: ${old} → removed`;
    }).concat(removed.map(name => `${name}: removed`));
  return [...texts.slice(0, mostSettings), ...texts.length > mostSettings ? [`${texts.length - mostSettings} more`] : []].join(', ');
}

// callText returns the whole call, as it is on record.
export const callText = ({ method, path, params }) => [`${method} ${path}`, ...params.map(({ name, value, old }) =>
  `${name}${value === undefined ? '' : `=${value}`}${old === undefined ? '' : ` (was ${old})`}`)].join('\n');

// answerText returns how Proxmox VE answered.
export function answerText({ outcome, status }) {
  if (outcome === 'refused') return 'Nothing was done.';
  if (outcome === 'failed') return `Proxmox VE answered with error ${status}.${status >= 500 ? ' A part may be in effect.' : ''}`;
  if (outcome === 'started') return 'Proxmox VE runs it as a task. The task’s log there shows how it ended.';
  if (outcome === 'done') return 'Proxmox VE accepted it.';
  return outcome === 'running' ? 'Proxmox VE hasn’t answered yet.' : 'No answer of Proxmox VE is on record.';
}

// outcomeOfChange returns the word, the sign and the colour of a change’s outcome.
export const outcomeOfChange = ({ outcome }) => ({
  refused: { word: 'Refused', sign: 'shield', colour: 'safe' }, started: { word: 'Started', sign: 'tool', colour: 'quiet' },
  done: { word: 'Accepted', sign: 'tool', colour: 'quiet' },
  failed: { word: 'Failed', sign: 'failed', colour: 'harm' },
  running: { word: 'Running', sign: 'running', colour: 'quiet' },
})[outcome] ?? { word: 'Unknown', sign: 'unknown', colour: 'look' };

// callerText names who made a change.
export const callerText = ({ client, user, token }) => client || `${user}${token ? `!${token}` : ''}`;

// originText says where a call came from. Behind a proxy, that is two addresses.
export const originText = ({ address, forwarded_for: client }) => client ? `from ${client} via ${address}` : `from ${address}`;
