// Requests an operation, which others then approve: as `writ request` does. #/ask/qemu/105 names the guest.

import { textOf } from '../api.js';
import { askFirst } from '../confirm.js';
import { element, renew } from '../element.js';
import { backupFact, factList, stateText } from '../facts.js';
import { classes, parameters } from '../order/classes.js';
import { tidyReason } from '../order/text.js';
import { totalSize } from '../order/words.js';
import { decodeObstacle, isStillRunning } from '../phrases.js';
import { reasonField } from '../reason.js';
import { dayText } from '../time.js';
import { guestState, listText, obstacleOf, targetText, unfit } from '../words.js';

// Classes whose description is too short for a list.
const verbs = {
  'restore-overwrite': 'Replace a guest with a backup', 'snapshot-rollback': 'Roll back to a snapshot', 'backup-delete': 'Delete a backup',
  'storage-wipe': 'Wipe a pool or a disk', 'guest-stop': 'Stop a guest at once',
};

function verbOf(name) {
  const { order, part, on } = classes.find(c => c.name === name);
  return verbs[name] ?? `${order} a ${part ?? (on.includes('qemu') ? 'guest' : on[0])}`;
}

const pools = {
  zfs: 'ZFS pool', lvm: 'Volume group', lvmthin: 'Thin pool, as GROUP/NAME', directory: 'Directory',
  disk: 'A whole disk, such as /dev/sdb',
};

export async function show(place, [type, vmid], context) {
  const { get, post, session } = context;
  const state = { class: 'guest-destroy', busy: false, said: [], plan: undefined, shutDown: false, days: 0 };
  const draft = {}; // the reason
  let guests = [], unlisted = ''; // why there is no list
  // A click on a button ends the input before it. If the page changed before the click is complete, it would miss the button.
  let released = Promise.resolve();
  place.addEventListener('pointerdown', () => {
    released = new Promise(done =>
      ['pointerup', 'pointercancel']
        .forEach(end => addEventListener(end, () => setTimeout(done), { once: true, signal: context.signal })));
  }, { signal: context.signal });
  context.title('Request an operation');
  await context.follow(async () => {
    ({ guests, unlisted = '' } = await get('/v1/guests').catch(problem => {
      if (problem.status === 0) throw problem;
      return { guests: [], unlisted: textOf(problem) }; // callers that can't list guests type the number
    }));
    draw();
    return guests.length === 0;
  });
  if (vmid) {
    place.querySelector('[name=guest]').value = guests.filter(g => g.vmid === Number(vmid)).map(namesOf(guests))[0] ?? vmid;
    preview();
  }

  function draw() {
    const about = classes.filter(c => c.name === state.class), onGuest = about[0].on.includes('qemu');
    const kind = state.plan?.target.guest.type;
    const names = [...new Set(about.flatMap(c => c.params.filter(p => !p.on || !kind || p.on.includes(kind)).map(p => p.name)))];
    const required = name => about[0].params.find(p => p.name === name)?.required;
    const ticks = names.filter(name => parameters[name].is === 'truth');
    const running = needStopped.includes(state.class) && state.plan?.obstacles.some(isRunning);
    renew(place,
      element('div', { class: 'column' },
        element('header', { class: 'head' }, element('h1', {}, 'Request an operation'),
          element('p', { class: 'lead' }, 'Nothing is lost until it is approved.',
            state.class === 'guest-destroy' && ' If the policy has a recycle bin, the guest can go there at once.')),
        element('form', { key: 'form', onchange: event => preview(event.currentTarget), onsubmit: event => {
          event.preventDefault();
          ask(new FormData(event.target));
        } },
          // A host-call has no target, and only comes from the gateway.
          field('class', 'Operation', element('select', { name: 'class', onchange: event => { state.class = event.target.value; draw(); } },
            [...new Set(classes.filter(c => !c.benign && c.on.length > 0).map(c => c.name))].map(name => element('option', { value: name }, verbOf(name))))),
          onGuest ? guestFields() : otherFields(state.class),
          names.filter(name => !ticks.includes(name)).map(name => parameter(state.class, name, required(name))),
          reasonField(draft, { hint: 'One line, for approvers and the record' }),
          field('days', 'In how many days?',
            input('days', { type: 'number', min: 0, max: 3650, placeholder: 'Once it is approved', oninput: event => {
              state.days = Number(event.target.value);
              draw();
            } }), 'Until then, declining the request keeps everything'),
          (running || ticks.length > 0) && element('fieldset', { key: 'options' }, element('legend', {}, 'Options'),
            running && [
              tick('shut_down', 'Shut it down first'),
              state.shutDown && tick('force_stop', labelOf('guest-shutdown', 'force_stop')),
            ],
            ticks.map(name => tick(name, labelOf(state.class, name)))),
          element('details', { key: 'more' }, element('summary', {}, 'More'),
            element('div', { class: 'column' },
              field('valid_for', 'Expires after', input('valid_for', { placeholder: '1d' }),
                'Such as 8h or 2d, as long as the role allows'),
              field('role', 'Role that approves', input('role'), 'Without one, the role that needs the fewest people'),
              onGuest && tick('strict', 'Any change of the guest’s configuration ends the request'))),
          element('div', { key: 'effects', class: 'if-narrow' }, state.plan && effects(state)),
          element('p', { key: 'send' },
            element('button', { class: 'first', disabled: state.busy },
              state.busy ? 'Looking at the target…' : 'Send the request'))),
        element('p', { role: 'status', key: 'said' }, state.said)),
      element('aside', { class: 'if-wide' }, state.plan && effects(state)));
  }

  function guestFields() {
    const nameOf = namesOf(guests);
    return [
      field('guest', 'Guest', input('guest', { required: true, list: 'guests' }), 'Its name or its number'),
      element('datalist', { id: 'guests', key: 'list' },
        guests.map(g =>
          element('option', { value: nameOf(g) }, nameOf(g) === g.name ? `${g.vmid} on ${g.node}` : `${g.name} on ${g.node}`))),
      guests.length === 0 && field('type', 'Type', element('select', { name: 'type' },
        element('option', { value: 'qemu' }, 'Virtual machine'),
        element('option', { value: 'lxc', selected: type === 'lxc' }, 'Container'))),
    ];
  }

  // preview shows what the operation would do, as soon as it is known which guest is meant.
  async function preview(form = place.querySelector('form')) {
    const asked = new FormData(form);
    state.shutDown = asked.has('shut_down');
    try {
      const { class: cls, target: { guest }, params } = intentOf(asked, guests, unlisted);
      if (!guest) throw new Error();
      if (state.shutDown) delete params.force_stop; // it is the shutdown's
      const query = new URLSearchParams({ class: cls, ...guest, ...params });
      query.set('as_request', 'true');
      if (asked.get('role').trim()) query.set('role', asked.get('role').trim());
      const [plan, stay] = await Promise.all([get(`/v1/plan?${query}`), stayOf({ class: cls, target: { guest } })]);
      state.plan = { ...plan, stay, name: guests.find(g => g.vmid === guest.vmid)?.name };
    } catch {
      state.plan = undefined; // incomplete, or this caller can't see it
    }
    await released;
    if (!context.signal.aborted) draw();
  }

  // stayOf returns the guest in the recycle bin that a request would destroy, if its own request still stands.
  async function stayOf({ class: cls, target: { guest } }) {
    if (cls !== 'guest-destroy') return undefined;
    const { guests: waiting } = await get('/v1/bin');
    return waiting.find(g => g.target.guest.vmid === guest.vmid && ['entering', 'waiting', 'due'].includes(guestState(g)));
  }

  // mayReplace asks before a request ends an earlier one. It reads the recycle bin again, because the preview may be old.
  async function mayReplace(intent) {
    const stay = await stayOf(intent);
    if (!stay) return true;

    const question = `Replace the request for ${targetText(stay)}?`;
    return askFirst({ question, more: replacement(stay), yes: 'Replace it' }, context.signal);
  }

  async function ask(form) {
    if (state.busy) return;
    const began = Date.now();
    try {
      const body = { intent: intentOf(form, guests, unlisted), reason: tidyReason(form.get('reason')) };
      for (const name of ['valid_for', 'role']) if (form.get(name)?.trim()) body[name] = form.get(name).trim();
      for (const name of ['strict', 'shut_down']) if (form.get(name)) body[name] = true;
      if (isOwnName(form.get('guest')?.trim())) body.expect = { name: form.get('guest').trim() }; // the list of guests may be old
      if (Number(form.get('days')) > 0) body.in = `${form.get('days')}d`;
      Object.assign(state, { busy: true, said: [] });
      draw();
      if (await mayReplace(body.intent)) {
        context.go(`#/request/${(await post('/v1/requests', body)).nonce}`);
        return;
      }
    } catch (problem) {
      if (context.signal.aborted) return;
      state.said = [textOf(problem, form.get('guest')?.trim())];
      if (problem.status === 0 || problem.status >= 500) state.said.push(' ', await whatBecame(form, began));
    }
    state.busy = false;
    if (!context.signal.aborted) draw();
  }

  // whatBecame looks for the request after a lost answer: sending it again would make another one.
  async function whatBecame(form, began) {
    try {
      const { requests } = await get('/v1/requests?state=open&limit=50');
      const matchesForm = r => r.class === form.get('class') && r.reason === tidyReason(form.get('reason'));
      const isRecent = r => Date.parse(r.made_at) >= began - 60_000;
      const made = requests.find(r => r.asked_by === session.name && matchesForm(r) && isRecent(r));
      if (made) return element('a', { href: `#/request/${made.nonce}` }, 'But the request is on record.');
      return ['It is not in ', element('a', { href: '#/' }, 'the list'), ' yet. Look there again before you send another one.'];
    } catch {
      return ['Look at ', element('a', { href: '#/' }, 'the list'), ' before you send another one.'];
    }
  }
}

// Orders that need a stopped guest can have it shut down first.
const needStopped = ['guest-destroy', 'restore-overwrite'];
const isRunning = obstacle => isStillRunning(decodeObstacle(obstacle));

// replacement says what a new request does to that of a guest in the recycle bin.
function replacement(stay) {
  const loss = stay.standing ? 'The new one needs approvals.' : stay.signed > 0 && 'Its approvals then no longer count.';
  return [
    `${targetText(stay)} is already in the recycle bin. A new request ends `,
    element('a', { href: `#/request/${stay.nonce}` }, 'its present request'), '. ', loss,
  ];
}

function effects({ plan, shutDown, days }) {
  const { wait, stay } = plan;
  const day = Math.max(days > 0 ? Date.now() + days * 86_400_000 : 0, wait?.recycle_bin ? Date.parse(wait.until) : 0);
  const isWritsMark = obstacle => stay && decodeObstacle(obstacle).field === 'protection';
  const size = totalSize(plan.takes_away), snapshots = plan.takes_away.filter(i => i.kind === 'snapshot').length;
  const lost = [
    size === 'unknown size' ? 'Data of unknown size' : size,
    snapshots > 0 && `${snapshots} snapshot${snapshots === 1 ? '' : 's'}`,
  ].filter(Boolean);
  return element('section', { key: 'effects' }, element('h2', {}, 'What this would do'), factList([
    [
      'Guest',
      element('a', { href: `#/guest/${plan.target.guest.vmid}` }, plan.name || plan.target.guest.vmid),
      plan.name && `, number ${plan.target.guest.vmid}`,
    ],
    ['State', plan.obstacles.some(isRunning) && stateText('look', 'Running')],
    ['Lost', listText(lost) || (plan.takes_away.length > 0 ? `${plan.takes_away.length} things` : 'Nothing for good')],
    ['Backup', backupFact(plan)],
    ['Recycle bin', wait && (wait.recycle_bin ? 'Yes' : stateText('harm', 'No', ': there is no undo'))],
    ['Kept until', day > 0 && dayText(new Date(day))],
    ['Replaces', stay && replacement(stay)],
    [
      'In the way',
      plan.obstacles.filter(o => !(shutDown && isRunning(o)) && !isWritsMark(o))
        .map(o => element('p', {}, stateText('look', inShort(obstacleOf(o, plan))))),
    ],
  ]));
}

const inShort = ({ title, more }) => title === unfit ? more : title;
const input = (name, more) => element('input', { name, autocomplete: 'off', ...more });
const field = (name, label, control, hint) =>
  element('label', { key: name }, label, control, hint && element('span', { class: 'hint' }, hint));
const tick = (name, label) =>
  element('label', { class: 'choice', key: name }, element('input', { type: 'checkbox', name, value: 'true' }), ` ${label}`);

const parameter = (about, name, required) =>
  field(name, labelOf(about, name),
    input(name, {
      required, type: parameters[name].is === 'whole' ? 'number' : 'text', min: parameters[name].is === 'whole' && 1,
    }));

// labelOf returns what the command line says about a parameter of a class: 'guest-destroy of a
// container: stop it first.'
function labelOf(about, name) {
  const said = parameters[name].doc.replace(/\.$/, '').split('; ').find(part => part.split(': ')[0].includes(about)) ?? `: ${name}`;
  const [whom, ...what] = said.split(': '), text = what.join(': ');
  const of = / of (an? .*)$/.exec(whom);
  return text[0].toUpperCase() + text.slice(1) + (of ? ` (${of[1]})` : '');
}

const otherFields = name => [
  name === 'storage-wipe' &&
    field('kind', 'Type',
      element('select', { name: 'kind' }, Object.entries(pools).map(([value, text]) => element('option', { value }, text)))),
  field('object', name === 'storage-wipe' ? 'Name' : 'Volume', input('object', { required: true }),
    name !== 'storage-wipe' && 'Its id, such as local-lvm:vm-105-disk-1'),
  field('node', 'Node', input('node', { required: true })),
];

function intentOf(form, guests, unlisted) {
  const text = name => form.get(name)?.trim() ?? '', target = {}, params = {};
  const name = text('class');
  if (form.has('guest')) target.guest = guestOf(text('guest'), text('type'), guests, unlisted);
  else target.node = text('node');
  if (form.has('kind')) {
    const [kind, object] = [text('kind'), text('object')];
    const [group, ...rest] = object.split('/');
    if (kind === 'disk') target.disk = object;
    else target.pool = kind === 'lvmthin' ? { kind, name: rest.join('/'), volume_group: group } : { kind, name: object };
  } else if (form.has('object')) target.volume = text('object');
  for (const [parameter, { is }] of Object.entries(parameters)) {
    if (text(parameter)) params[parameter] = { truth: true, whole: Number(text(parameter)), text: text(parameter) }[is];
  }
  return { class: name, target, params };
}

// isOwnName reports whether a text is a guest's name. The host lists a guest without one as “VM 105” or “CT105”.
const isOwnName = text => Boolean(text) && !/^(VM |CT)?\d+$/.test(text);

// namesOf returns a function that names guests. If several have the same name, it returns their numbers.
function namesOf(guests) {
  const names = new Map();
  for (const { name } of guests) names.set(name, (names.get(name) ?? 0) + 1);
  return ({ name, vmid }) => name && names.get(name) === 1 ? name : String(vmid);
}

// guestOf finds the guest with this name or number. `unlisted` says why the list of guests is missing.
function guestOf(said, type, guests, unlisted) {
  const meant = guests.filter(g => String(g.vmid) === said || g.name === said);
  if (meant.length > 1) throw new Error(`${meant.length} guests are called ${said}: ${meant.map(g => g.vmid).join(', ')}. Use the number.`);
  if (meant.length === 1) return { type: meant[0].type, vmid: meant[0].vmid };
  if (/^\d+$/.test(said)) return { type: type || 'qemu', vmid: Number(said) };
  if (unlisted) throw new Error(`The guests can’t be listed, so use the number of ${said}. ${unlisted}`);
  throw new Error(`No guest is called ${said}, or writ can’t see it.`);
}
