// Requests an operation, which others then approve: as `writ request` does. #/ask/qemu/105 names the guest.

import { textOf } from '../api.js';
import { askFirst } from '../confirm.js';
import { element, renew } from '../element.js';
import { backupFact, factList, stateText } from '../facts.js';
import { fieldsOf, labelIn, noteInput, offersOf, valueIn } from '../form.js';
import { readBackups, readStorages } from '../offers.js';
import { classes, parameters } from '../order/classes.js';
import { tidyReason } from '../order/text.js';
import { totalSize } from '../order/words.js';
import { decodeObstacle, isStillRunning } from '../phrases.js';
import { reasonField } from '../reason.js';
import { dayText } from '../time.js';
import { askerText, guestState, isOpen, listText, obstacleOf, orderText, targetText, unfit } from '../words.js';

/**
 * @typedef {import('../api.js').Failure} Failure
 * @typedef {import('../order/classes.js').Class} Class
 * @typedef {import('../offers.js').Offers} Offers
 * @typedef {Omit<FormData, 'get'> & {get: (name: string) => string | null}} TextForm the data of a form without files
 * @typedef {object} Known
 * @property {string} [subject] the input that the rest is about
 * @property {{class: string}} [intent] set together with the plan and the open requests
 * @property {{obstacles: string[], stops: unknown[], wait?: {recycle_bin?: boolean}}} [plan]
 * @property {object[]} [open]
 * @property {string} [name]
 * @property {Record<string, Offers>} [offers]
 * @property {Promise<void>} [offering]
 */

// Classes whose description is too short for a list.
const verbs = {
  'restore-overwrite': 'Replace a guest with a backup', 'snapshot-rollback': 'Roll back to a snapshot', 'backup-delete': 'Delete a backup',
  'storage-wipe': 'Wipe a pool or a disk', 'guest-stop': 'Stop a guest at once',
};

function verbOf(name) {
  const { order, part, on } = /** @type {Class} */ (classes.find(c => c.name === name));
  return verbs[name] ?? `${order} a ${part ?? (on.includes('qemu') ? 'guest' : on[0])}`;
}

const pools = {
  zfs: 'ZFS pool', lvm: 'Volume group', lvmthin: 'Thin pool, as GROUP/NAME', directory: 'Directory',
  disk: 'A whole disk, such as /dev/sdb',
};

// The labels of the parameters that people type. The command line's longer text becomes the hint.
const labels = {
  archive: 'Backup', storage: 'Storage', snapshot: 'Snapshot', timeout: 'Timeout', bwlimit: 'Bandwidth limit', guest_name: 'New name',
  memory: 'Memory', cores: 'Cores', sockets: 'Sockets',
};

// Few requests need these, so they are under More.
const rare = ['bwlimit', 'guest_name', 'memory', 'cores', 'sockets'];

export async function show(place, [type, vmid], context) {
  const { get, post, session, typed } = context;
  const { text, select, tick, offer } = fieldsOf(typed);
  /** @type {{busy: boolean, said: import('../element.js').Content[], isRefused: boolean}} */
  const state = { busy: false, said: [], isRefused: false };
  let guests = [], unlisted = ''; // why there is no list
  /** @type {Known} */
  let known = {}; // about one operation on one target: its plan, the target's open requests, and offers for some parameters
  let previewing = new AbortController();
  context.signal.addEventListener('abort', () => previewing.abort());
  // A click on a button ends the input before it. If the page changed before the click is complete, it would miss the button.
  let released = Promise.resolve();
  for (const device of ['pointer', 'mouse']) { // a tap has mouse events too, after those of its pointer
    place.addEventListener(`${device}down`, () => {
      released = new Promise(done =>
        [`${device}up`, 'pointercancel'].forEach(end => addEventListener(end, () => setTimeout(done), { once: true, signal: context.signal })));
    }, { signal: context.signal });
  }

  context.title('Request an operation');
  typed.class ??= 'guest-destroy';
  typed.type ??= type;
  await context.follow(async () => {
    ({ guests, unlisted = '' } = await get('/v1/guests').catch(problem => {
      if (problem.status === 0) throw problem;
      return { guests: [], unlisted: textOf(problem) }; // callers that can't list guests type the number
    }));
    if (vmid) typed.guest ??= guests.filter(g => g.vmid === Number(vmid)).map(namesOf(guests))[0] ?? vmid;
    draw();
    return guests.length === 0;
  });
  preview();

  // listed returns the guest that the reader has named, if the list has it.
  function listed() {
    return guestsCalled(typed.guest?.trim(), guests)[0];
  }

  function actsOnGuest() {
    return /** @type {Class} */ (classes.find(c => c.name === typed.class)).on.includes('qemu');
  }

  // mayBeRunning doesn't rest on an obstacle alone, because the option force removes that.
  function mayBeRunning() {
    const { plan } = known;
    if (plan) return plan.obstacles.some(isRunning) || plan.stops.length > 0;
    return Boolean(typed.guest) && listed()?.state !== 'stopped';
  }

  // offered returns the parameters that the service accepts for the target, as far as its kind is known.
  function offered(shutsDown) {
    const kind = actsOnGuest() ? listed()?.type ?? (guests.length === 0 && (typed.type ?? 'qemu'))
      : typed.class === 'storage-wipe' && (typed.kind ?? 'zfs');
    const named = classes.filter(c => c.name === typed.class);
    const { params } = named.find(c => c.on.includes(kind)) ?? named[0];

    const waits = known.plan?.wait?.recycle_bin || typed.days > 0; // a running container can't wait
    const isUseless = name => typed.class === 'guest-destroy' && name === 'force' && (waits || shutsDown);
    const fitting = params.filter(p => (!p.on || !kind || p.on.includes(kind)) && !isUseless(p.name));
    return fitting.filter(p => fitting.find(first => first.name === p.name) === p);
  }

  function draw() {
    const running = needStopped.includes(typed.class) && mayBeRunning(), shutsDown = running && typed.shut_down;
    const params = offered(shutsDown);
    const ticks = params.filter(p => parameters[p.name].is === 'truth'), texts = params.filter(p => !ticks.includes(p));
    const onchange = event => {
      noteInput(typed, event);
      preview();
    };
    const onsubmit = event => {
      event.preventDefault();
      ask(event.target);
    };

    renew(place,
      element('div', { class: 'column' },
        element('header', { class: 'head' }, element('h1', {}, 'Request an operation'),
          element('p', { class: 'lead' }, 'Nothing is lost until it is approved.',
            typed.class === 'guest-destroy' && ' If the policy has a recycle bin, the guest can go there at once.')),
        element('form', { key: 'form', oninput, onchange, onsubmit },
          // A host-call has no target, and only comes from the gateway.
          select('class', 'Operation',
            [...new Set(classes.filter(c => !c.benign && c.on.length > 0).map(c => c.name))].map(name => [name, verbOf(name)])),
          actsOnGuest() ? guestFields() : otherFields(),
          texts.filter(p => !rare.includes(p.name)).map(parameter),
          reasonField(typed, { hint: 'One line, for approvers and the record' }),
          text('days', 'In how many days?', {
            type: 'number', min: 0, max: 3650, placeholder: 'Once it is approved',
            hint: 'Until then, declining the request keeps everything',
          }),
          (running || ticks.length > 0) && element('fieldset', { key: 'options' }, element('legend', {}, 'Options'),
            running && tick('shut_down', 'Shut it down first'),
            shutsDown && tick('force_stop', aboutParameter('guest-shutdown', 'force_stop')),
            ticks.map(({ name }) => tick(name, aboutParameter(typed.class, name)))),
          element('details', { key: 'more' }, element('summary', {}, 'More'),
            element('div', { class: 'column' },
              texts.filter(p => rare.includes(p.name)).map(parameter),
              text('valid_for', 'Expires after', { placeholder: '1d', hint: 'Such as 8h or 2d, as long as the role allows' }),
              text('role', 'Role that approves', { hint: 'Without one, the role that needs the fewest people' }),
              actsOnGuest() && tick('strict', 'Any change of the guest’s configuration ends the request'))),
          element('div', { key: 'effects', class: 'if-narrow' }, effects(known, typed.days, shutsDown)),
          element('p', { key: 'send' },
            element('button', { class: 'first', disabled: state.busy },
              state.busy ? 'Looking at the target…' : 'Send the request'))),
        element('p', { role: 'status', key: 'said' }, state.said)),
      element('aside', { class: 'if-wide' }, effects(known, typed.days, shutsDown)));
  }

  function oninput(event) {
    noteInput(typed, event);
    const wasRefused = state.isRefused;
    if (wasRefused) Object.assign(state, { said: [], isRefused: false }); // that was about another input
    if (wasRefused || event.target.name === 'days') draw(); // now, and not under the tap that ends the input
    if (event.target.name !== 'guest') return;

    for (const name of ['archive', 'storage']) delete typed[offersOf(name)]; // those were another guest's
  }

  function guestFields() {
    const nameOf = namesOf(guests);
    return [
      text('guest', 'Guest', { required: true, list: 'guests', hint: 'Its name or its number' }),
      element('datalist', { id: 'guests', key: 'list' },
        guests.map(g =>
          element('option', { value: nameOf(g) }, nameOf(g) === g.name ? `${g.vmid} on ${g.node}` : `${g.name} on ${g.node}`))),
      guests.length === 0 && select('type', 'Type', [['qemu', 'Virtual machine'], ['lxc', 'Container']]),
    ];
  }

  function otherFields() {
    return [
      typed.class === 'storage-wipe' ? [select('kind', 'Type', Object.entries(pools)), text('object', 'Name', { required: true })]
        : text('object', 'Volume', { required: true, hint: 'Its id, such as local-lvm:vm-105-disk-1' }),
      text('node', 'Node', { required: true }),
    ];
  }

  /** @param {import('../order/classes.js').Param} param */
  function parameter({ name, required }) {
    const label = labels[name] ?? name, offers = known.offers?.[name];
    const hint = [required && 'Required', aboutParameter(typed.class, name), offers?.hint].filter(Boolean).join('. ');
    if (offers) {
      const none = required ? 'Choose' : 'Where each disk was';
      return offer(name, label, offers.options, { required, hint, none, other: `Another ${label.toLowerCase()}` });
    }

    const isNumber = parameters[name].is === 'whole';
    return text(name, label, { required, hint, type: isNumber ? 'number' : 'text', min: isNumber && 1 });
  }

  async function redraw(signal) {
    await released;
    if (!signal.aborted) draw();
  }

  // preview shows what the operation would do, as soon as its target is known. It ends the previous preview, whose answers may be slower.
  async function preview() {
    previewing.abort();
    previewing = new AbortController();
    const { signal } = previewing, read = path => get(path, { signal });

    const subject = JSON.stringify(['class', 'guest', 'type', 'kind', 'object', 'node'].map(name => typed[name]));
    if (subject !== known.subject) known = { subject };
    await redraw(signal);
    if (signal.aborted) return;

    const form = new FormData(place.querySelector('form')), intent = intentIfComplete(form, guests);
    if (!intent) return;

    known.offering ??= addOffers(known, intent);
    const [plan, open] = await Promise.all([readPlan(read, intent, form), openRequestsOn(read, intent.target).catch(() => [])]);
    if (signal.aborted) return;

    Object.assign(known, { intent, plan, open, name: listed()?.name });
    await redraw(signal);
  }

  // addOffers reads the backups and storages from which the reader can choose.
  async function addOffers(to, { class: cls, target: { guest } }) {
    const { params, restores } = /** @type {Class} */ (classes.find(c => c.name === cls));
    if (!params.some(p => p.name === 'storage')) return;

    const content = !restores ? ['backup'] : guest.type === 'lxc' ? ['rootdir', 'ct-vol'] : ['images', 'vm-vol'];
    const looking = { options: [], hint: 'Looking for some to choose from…' };
    to.offers = { archive: looking, storage: looking };
    await redraw(context.signal);

    const [archive, storage] = await Promise.all([restores && readBackups(get, guest), readStorages(get, listed()?.node, content)]);
    to.offers = { archive, storage };
    await redraw(context.signal);
  }

  // mayReplace asks before a request ends an earlier one. It reads the open requests again, because the preview may be old.
  async function mayReplace(intent, days) {
    const earlier = replacedBy(intent, days, known.plan, await openRequestsOn(get, intent.target));
    if (!earlier) return true;

    const question = `Replace the request for ${targetText(earlier)}?`;
    return askFirst({ question, more: replacement(earlier), yes: 'Replace it' }, context.signal);
  }

  async function ask(fields) {
    if (state.busy) return;
    const began = Date.now(), form = /** @type {TextForm} */ (new FormData(fields));
    const said = form.get('guest')?.trim(), name = (isOwnName(said) && listed()?.name) || said, days = Number(form.get('days'));
    try {
      /** @type {{intent: object} & Record<string, unknown>} */
      const body = { intent: intentOf(form, guests, unlisted), reason: tidyReason(/** @type {string} */ (form.get('reason'))) };
      for (const name of ['valid_for', 'role']) if (form.get(name)?.trim()) body[name] = /** @type {string} */ (form.get(name)).trim();
      for (const name of ['strict', 'shut_down']) if (form.get(name)) body[name] = true;
      if (isOwnName(name)) body.expect = { name }; // the list of guests may be old
      if (days > 0) body.in = `${days}d`;
      Object.assign(state, { busy: true, said: [] });
      draw();
      if (await mayReplace(body.intent, days)) {
        const { nonce } = await post('/v1/requests', body);
        for (const name of Object.keys(typed)) if (name !== 'class') delete typed[name]; // Back must not offer it again
        context.go(`#/request/${nonce}`);
        return;
      }
    } catch (thrown) {
      const problem = /** @type {Failure} */ (thrown);
      if (context.signal.aborted) return;
      state.said = [inFormWords(problem, fields, name)];
      state.isRefused = !(problem.status === 0 || problem.status >= 500);
      if (state.isRefused) preview(); // the guest may have changed, and need another option
      else state.said.unshift(await whatBecame(form, began), ' ');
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
      if (made) return element('a', { href: `#/request/${made.nonce}` }, 'Open the request, which is on record.');
      return ['Look at ', element('a', { href: '#/' }, 'the list'), ' before you send another one. It is not there yet.'];
    } catch {
      return ['Look at ', element('a', { href: '#/' }, 'the list'), ' before you send another one.'];
    }
  }
}

// Orders that need a stopped guest can have it shut down first.
const needStopped = ['guest-destroy', 'restore-overwrite'];
const isRunning = obstacle => isStillRunning(decodeObstacle(obstacle));

// readPlan returns undefined if the request is incomplete, or this caller can't see its plan.
async function readPlan(get, { class: cls, target: { guest }, params }, form) {
  if (!guest) return undefined;

  const query = new URLSearchParams({ class: cls, ...guest, ...params, as_request: true });
  if (form.has('shut_down')) query.delete('force_stop'); // it is the shutdown's
  if (valueIn(form, 'role')) query.set('role', valueIn(form, 'role'));
  return get(`/v1/plan?${query}`).catch(() => undefined);
}

// openRequestsOn lists the open requests for a guest or a volume.
async function openRequestsOn(get, { guest, volume }) {
  if (!guest && !volume) return [];

  const { requests } = await get(`/v1/requests?state=open&limit=200${guest ? `&guest=${guest.vmid}` : ''}`);
  return requests.filter(r => isOpen(r) && (guest ? r.target.guest?.vmid === guest.vmid : r.target.volume === volume));
}

// replacedBy returns the open request that a new one would end. A target only waits for one request, so a new one that waits replaces it.
// Without a plan, a destroy may wait in the recycle bin.
function replacedBy({ class: cls }, days, plan, open) {
  const earlier = open.find(r => ['entering', 'waiting', 'due'].includes(guestState(r)));
  const hasDay = days > 0 && [...needStopped, 'volume-delete'].includes(cls);
  const goesToBin = cls === 'guest-destroy' && (earlier?.set_aside || plan?.wait?.recycle_bin !== false);
  return hasDay || goesToBin ? earlier : undefined;
}

// replacement says what a new request does to an earlier one.
function replacement(earlier) {
  const loss = earlier.standing ? 'The new one needs approvals.' : earlier.approvals.length > 0 && 'Its approvals then no longer count.';
  const whose = askerText(earlier).replace(/,$/, '');
  return [
    `${targetText(earlier)} ${earlier.set_aside ? 'is already in the recycle bin' : 'already waits for its day'}. A new request ends `,
    element('a', { href: `#/request/${earlier.nonce}` }, `the one by ${whose}`), '. ', loss,
  ];
}

/**
 * effects is the preview. Readers who can't see a plan still learn of the open requests.
 * @param {Known} known
 * @param {string | undefined} days
 * @param {boolean} shutsDown
 */
function effects({ intent, plan, open = [], name }, days, shutsDown) {
  if (!plan && open.length === 0) return undefined;

  const earlier = replacedBy(/** @type {{class: string}} */ (intent), days, plan, open);
  const link = r => element('p', { key: r.nonce }, element('a', { href: `#/request/${r.nonce}` }, orderText(r)), `, by ${askerText(r)}`);
  return element('section', { key: 'effects' }, element('h2', {}, 'What this would do'), factList([
    ...plan ? planFacts({ ...plan, name }, days, shutsDown, earlier?.set_aside) : [],
    ['Replaces', earlier && replacement(earlier)],
    ['Already requested', open.filter(r => r !== earlier).map(link)],
  ]));
}

function planFacts(plan, days, shutsDown, isInBin) {
  const { wait } = plan;
  const day = Math.max(days > 0 ? Date.now() + days * 86_400_000 : 0, wait?.recycle_bin ? Date.parse(wait.until) : 0);
  const isWritsMark = obstacle => isInBin && decodeObstacle(obstacle).field === 'protection';
  const size = totalSize(plan.takes_away), snapshots = plan.takes_away.filter(i => i.kind === 'snapshot').length;
  const lost = [
    size === 'unknown size' ? 'Data of unknown size' : size,
    snapshots > 0 && `${snapshots} snapshot${snapshots === 1 ? '' : 's'}`,
  ].filter(Boolean);
  return [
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
    [
      'In the way',
      plan.obstacles.filter(o => !(shutsDown && isRunning(o)) && !isWritsMark(o))
        .map(o => element('p', {}, stateText('look', inShort(obstacleOf(o, plan))))),
    ],
  ];
}

const inShort = ({ title, more }) => title === unfit ? more : title;

// aboutParameter returns what the command line says about a parameter of a class: 'guest-destroy of a
// container: stop it first.'
function aboutParameter(about, name) {
  const said = parameters[name].doc.replace(/\.$/, '').split('; ').find(part => part.split(': ')[0].includes(about)) ?? `: ${name}`;
  const [whom, ...what] = said.split(': '), text = what.join(': ');
  const of = / of (an? .*)$/.exec(whom);
  return text[0].toUpperCase() + text.slice(1) + (of ? ` (${of[1]})` : '');
}

// inFormWords says what went wrong, and names the form's own field for each of the API's.
function inFormWords(problem, form, guestName) {
  const errors = problem.errors?.length > 0 ? problem.errors : [errorIn(problem)];
  return errors.map(({ location, message }) => {
    const label = labelIn(form, fieldAt(location, form));
    const text = textOf({ message }, guestName);
    return label ? `${label.replace(/\?$/, '')}: ${text}` : text;
  }).join(' ');
}

// errorIn finds the field of a refusal that lists none. It may begin with one, and only the target can be missing.
function errorIn({ message, reason, location }) {
  const { field, text } = decodeObstacle(message);
  if (/^(params|target)\./.test(field)) return { location: field, message: text };
  return { location: location ?? (reason === 'not-found' ? 'target' : ''), message };
}

// fieldAt returns the name of the form's field for a location in the API's request.
function fieldAt(location, form) {
  const [first, member] = location.replace(/^(body\.)?(intent\.|document\.)?/, '').split('.');
  if (first === 'params') return member;
  if (first === 'in') return 'days';
  if (first !== 'target' && first !== 'expect') return first;
  return form.elements.guest ? 'guest' : member === 'node' ? 'node' : 'object';
}

const wrongTarget = message => Object.assign(new Error(message), { location: 'target' });

function intentIfComplete(form, guests) {
  try {
    return intentOf(form, guests);
  } catch {
    return undefined; // sending it says why
  }
}

function intentOf(form, guests, unlisted) {
  const text = name => valueIn(form, name), target = {}, params = {};
  const name = text('class');
  if (form.has('guest')) target.guest = guestOf(text('guest'), text('type'), guests, unlisted);
  else target.node = text('node');
  if (form.has('kind')) {
    const [kind, object] = [text('kind'), text('object')];
    const [group, ...rest] = object.split('/');
    if (kind === 'lvmthin' && rest.length === 0) throw wrongTarget('A thin pool needs its volume group, as in pve/data.');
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

// guestsCalled ignores the case, unless a guest has exactly that name.
function guestsCalled(said, guests) {
  const exact = guests.filter(g => said && (String(g.vmid) === said || g.name === said));
  return exact.length > 0 ? exact : guests.filter(g => said && g.name.toLowerCase() === said.toLowerCase());
}

// guestOf finds the guest with this name or number. `unlisted` says why the list of guests is missing.
function guestOf(said, type, guests, unlisted) {
  const meant = guestsCalled(said, guests);
  if (meant.length > 1) throw wrongTarget(`${meant.length} guests are called ${said}: ${meant.map(g => g.vmid).join(', ')}. Use the number.`);
  if (meant.length === 1) return { type: meant[0].type, vmid: meant[0].vmid };
  if (/^\d+$/.test(said)) return { type: type || 'qemu', vmid: Number(said) };
  if (unlisted) throw wrongTarget(`The guests can’t be listed, so use the number of ${said}. ${unlisted}`);
  throw wrongTarget(`No guest is called ${said}, or writ can’t see it.`);
}
