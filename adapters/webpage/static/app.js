// The frame of the page: it opens the view that the address names, and shows who is signed in.
//
// The address is #/NAME/PARAMETER/…, where NAME is one of `views` below. A view exports
//
//   async function show(place, params, context)
//
//   place    the empty <main> of the view. The view fills it with renew (element.js), its one h1
//            first, and returns once there is something to see. If it fails, the page shows the
//            error and tries again by itself.
//   params   the parameters in the address, as text. The ids of orders are whole nonces.
//   context  signal         aborts when the reader leaves the view
//            get, post, remove   as in api.js, but they end with the view
//            follow(look)   calls look, which asks and draws, now and after each change of the
//                           record. look returns whether it shows something that is moving.
//            look()         calls that function again, after its previous call has ended. A view never calls it directly.
//            typed          an object for what the reader types. It survives Back and a reload.
//            session        who is signed in: GET /v1/session
//            title(text)    sets the browser's title
//            say(text)      announces a change to screen readers
//            go(address)    opens another view, such as '#/request/NONCE'
//            replace(address)   does the same, but Back then skips this view
//            restart(address)   starts again there, after signing in or out
//            audited()      shows the result of a new audit in the foot

import * as api from './api.js';
import { element, focusOn, renew } from './element.js';
import { follow, oneAtATime, pause } from './live.js';
import { rememberPlace, returnToPlace, typedAt } from './place.js';
import { watchTaps } from './taps.js';
import { keepTrue, time } from './time.js';
import * as now from './views/now.js';
import * as activity from './views/activity.js';
import * as ask from './views/ask.js';
import * as bin from './views/bin.js';
import * as freeze from './views/freeze.js';
import * as guest from './views/guest.js';
import * as op from './views/op.js';
import * as people from './views/people.js';
import * as record from './views/record.js';
import * as request from './views/request.js';
import * as settle from './views/settle.js';
import * as together from './views/together.js';
import * as signIn from './views/sign-in.js';
import * as you from './views/you.js';

/** @typedef {import('./api.js').Failure} Failure */

const views = {
  '': now, ops: activity, bin, op, guest, record, ask, request, together, settle, freeze, people, you, enrol: you,
  'sign-in': signIn,
};

// Which link of the navigation a view belongs to.
const partOf = {
  op: 'ops', guest: 'ops', ask: '', settle: '', request: '', together: '', freeze: '', people: 'you',
  enrol: 'you',
};

// These views begin their parameters with the id of an order, or with several.
const takeIDs = ['op', 'request', 'settle', 'together'];

let session;
let former; // the session that this tab has lost, until the reader continues with another one
let leave = new AbortController();
let opened; // the name of the view
let shown; // the visit, the <main> and the typed input of the view, once it has opened
let currentAt; // when the view was last known to be current

/** @param {string} id of an element that index.html always has */
const byID = id => /** @type {HTMLElement} */ (document.getElementById(id));

function setSession(now) {
  session = now;
  api.tab.caller = now?.by === 'sign-in' ? now.name : '';
}

function leavePlace() {
  if (shown) rememberPlace(shown.visit, shown.place, shown.typed);
}

async function route() {
  if (location.hash !== '' && !location.hash.startsWith('#/')) return;
  leavePlace();
  shown = undefined;
  const first = opened === undefined, known = history.state?.visit, visit = known ?? Date.now();
  if (known === undefined) history.replaceState({ visit }, '');

  leave.abort();
  leave = new AbortController();
  const { signal } = leave;
  byID('said').textContent = '';
  byID('main').setAttribute('aria-busy', 'true');
  const [name, ...params] = location.hash.slice(2).split('/').map(decoded);
  const filtered = name === 'ops' && opened === name; // the same list with another filter
  opened = name;
  const typed = typedAt(visit);
  for (let tries = 0; !signal.aborted; tries++) {
    const place = element('main', { id: 'main', tabindex: -1 });
    const problem = await open(place, name, params, { signal, typed });
    if (signal.aborted) return;
    const scroll = filtered ? scrollY : 0;
    const select = filtered && /** @type {Element} */ (document.activeElement).closest('select')?.name;
    byID('main').replaceWith(place);
    lost(null); // the new view is current, or says why there is none
    frame(partOf[name] ?? name);
    if (tries === 0) arrive(first, scroll, select);
    if (!problem) {
      if (known && !place.querySelector('.tell')) returnToPlace(visit, place, signal);
      shown = { visit, place, typed };
      return;
    }
    const permanent = problem.status >= 400 && problem.status < 500 && problem.status !== 429;
    if (permanent) return;
    // After an outage the view opens without a click.
    await pause(Math.min(1_000 * 2 ** tries, 15_000), signal);
  }
}

// open shows a view, or why it can't be shown: then it returns the problem.
async function open(place, name, params, { signal, typed }) {
  let present; // the browser's session, which may be another person's by now
  try {
    if (!exists(name, params)) throw Object.assign(new Error('There is no such page.'), { status: 404 });
    if (name !== 'sign-in' && !session) {
      present = await api.get('/v1/session', { signal });
      if (former && former.name !== present.name) throw Object.assign(new Error('Another person is signed in.'), { status: 401 });
      former = undefined;
      setSession(present);
    }
    if (takeIDs.includes(name)) params = await withWholeIDs(name, params, signal);
    await views[name].show(place, params, contextFor(signal, typed));
    return undefined;
  } catch (thrown) {
    const problem = /** @type {Failure} */ (thrown);
    if (signal.aborted) return problem;
    const context = contextFor(signal), needsSignIn = problem.status === 401;
    if (needsSignIn) {
      setSession(undefined);
      signIn.wanted.keep(location.hash);
    }
    context.title(needsSignIn ? 'Sign in' : '');
    renew(place, needsSignIn ? signIn.signedOutText(context, former, present) : sorryText(problem));
    return problem;
  }
}

function exists(name, [first = '']) {
  if (name === 'guest') return /^\d+$/.test(first);
  return Object.hasOwn(views, name) && (first !== '' || !takeIDs.includes(name));
}

// withWholeIDs replaces the short ids that lists and histories show, also in the address.
async function withWholeIDs(name, [list, ...rest], signal) {
  const nonces = [];
  for (const id of list.split(',')) {
    const isWhole = id.length >= 32;
    nonces.push(isWhole ? id : (await api.get(`/v1/orders/${encodeURIComponent(id)}`, { signal })).nonce);
  }

  const params = [nonces.join(), ...rest];
  if (params[0] !== list) history.replaceState(history.state, '', `#/${name}/${params.join('/')}`);
  return params;
}

function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function contextFor(signal, typed = {}) {
  let look;
  return {
    signal, session, typed,
    get: (path, options) => api.get(path, { signal, ...options }),
    post: (path, body, options) => api.post(path, body, { signal, ...options }),
    remove: (path, options) => api.remove(path, { signal, ...options }),
    follow: (read, options) => {
      look = oneAtATime(read);
      return follow(() => {
        watchForBin(look, signal);
        return look();
      }, signal, lost, options);
    },
    look: () => look(),
    title: text => { if (!signal.aborted) document.title = text ? `${text} · writ` : 'writ'; },
    say: text => { byID('said').textContent = text; },
    go: address => { location.hash = address; },
    replace: address => location.replace(address),
    audited: showAudit,
    restart: (address = '#/') => {
      setSession(undefined);
      former = undefined;
      if (location.hash === address) route();
      else location.hash = address;
    },
  };
}

// watchForBin shows the recycle bin's tab once a new policy brings one, and lets the view show what is in it.
async function watchForBin(look, signal) {
  const known = session;
  if (!known || known.recycle_bin) return;
  const now = await api.get('/v1/session', { signal }).catch(() => undefined); // the next look asks again
  if (!now?.recycle_bin || signal.aborted) return;
  known.recycle_bin = true;
  /** @type {HTMLElement} */ (document.querySelector('#parts [href="#/bin"]')).hidden = false;
  await look().catch(() => undefined); // as above
}

const sorryText = problem => element('div', { class: 'column' },
  element('header', { class: 'head' },
    element('h1', {},
      { 0: 'The service doesn’t answer', 403: 'You can’t see this', 404: 'Nothing is here' }[problem.status] ??
        'This can’t be shown'),
    element('p', { class: 'lead' }, problem.status === 0 ? 'This page opens as soon as it does.' : api.textOf(problem))),
  element('p', {}, element('a', { href: '#/' }, 'Back to the start')));

/**
 * arrive moves the focus to the headline of a new page. A list in which the reader has just chosen with the arrow keys keeps it.
 * @param {boolean} first
 * @param {number} [scroll]
 * @param {string | false} [select] the name of that list
 */
function arrive(first, scroll = 0, select = '') {
  scrollTo(0, scroll);
  if (first) return;
  const again = select && /** @type {HTMLElement | null} */ (document.querySelector(`main select[name="${select}"]`));
  if (again) {
    again.focus({ preventScroll: true });
    return;
  }
  const task = document.querySelector('main .tell'); // what the reader must do next
  focusOn(task ?? document.querySelector('main h1') ?? byID('main'), Boolean(task));
}

function frame(part) {
  const parts = byID('parts'), who = byID('who'), foot = byID('foot');
  const reads = session?.scopes.includes('read');
  parts.hidden = !session;
  for (const link of /** @type {HTMLCollectionOf<HTMLAnchorElement>} */ (parts.children)) {
    link.hidden = ['#/ops', '#/record'].includes(link.hash) ? !reads : link.hash === '#/bin' && !session?.recycle_bin && part !== 'bin';
    mark(link, link.hash.slice(2) === part);
  }
  who.hidden = !session;
  who.textContent = session?.by === 'local' ? 'You' : session?.person ?? session?.name ?? '';
  mark(who, part === 'you');
  byID('agent').textContent = session?.audience?.split('/')[0] ?? '';
  foot.hidden = !reads || part === 'record';
  if (reads) showAudit();
}

// showAudit says in the foot how the last audit went, if there was one since the service started.
const showAudit = oneAtATime(async () => {
  const foot = byID('foot'), link = text => element('a', { href: '#/record' }, text);
  if (!foot.firstChild) renew(foot, link('Check the record'));
  const { at, sound } = await api.get('/v1/audit').catch(() => ({}));
  renew(foot, at
    ? element('span', {}, link(sound ? 'The record is sound' : 'The record is not sound'), ', checked ', time(at, 'within'))
    : link('Check the record'));
});

function mark(link, current) {
  if (current) link.setAttribute('aria-current', 'page');
  else link.removeAttribute('aria-current');
}

// lost says that the page may be out of date, and why; without a problem it is up to date.
function lost(problem) {
  if (problem?.status === 401) {
    route();
    return;
  }
  const notice = byID('notice');
  if (!problem) currentAt = Date.now();
  notice.hidden = !problem;
  renew(notice, problem && [api.textOf(problem), currentAt && [' What you see is from ', time(currentAt, 'clock'), '.']]);
}

api.tab.onSilence = lost;
api.tab.onSignedOut = () => {
  former = session;
  setSession(undefined);
  route();
};

byID('skip').onclick = event => {
  event.preventDefault();
  byID('main').focus();
};
history.scrollRestoration = 'manual';
addEventListener('hashchange', route);
addEventListener('pagehide', leavePlace);
watchTaps();
keepTrue();
route();
