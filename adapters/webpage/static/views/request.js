// A request. What people decide on fits a phone's screen, and is read from the bytes that are signed. After the
// last signature the page follows the operation.

import { accountOf } from '../account.js';
import { insisting, textOf } from '../api.js';
import { repeatNote } from '../repeat.js';
import { decliner, mayDecline } from '../decline.js';
import { element, icon, renew } from '../element.js';
import { endingText, readSuccessor } from '../ending.js';
import {
  addressWarnings, backupOf, backupWarning, describe, factList, guestFacts, guestSummary, lastBackupWarning, openInHost, planWarnings,
  pruneWarnings, stateText, upText,
} from '../facts.js';
import { effectOn, freezeNote, readFreeze } from '../frozen.js';
import { toolsWarning } from '../keepresult.js';
import { oneAtATime } from '../live.js';
import { fromBase64, hex, same, sha256 } from '../order/bytes.js';
import { orders, readOrder } from '../order/document.js';
import { detailsFrame, fold, hasNoUndo, noUndoBand, orderFrame } from '../order/frame.js';
import { lostItems, planDigest } from '../order/plan.js';
import { passkeysOf, sign } from '../order/signing.js';
import { decodeObstacle, isAnotherGuest, isInUse } from '../phrases.js';
import { knownObstacles, presentBackup, presentBackupWarning, presentGaps, readPlan, uncheckedWarning } from '../present.js';
import { earlierDecisions, followerWarning, keeper, mayWithdraw, missingText, objections, readBin, requester, stayNote } from '../stay.js';
import { relativeText, time } from '../time.js';
import {
  capital, comingDay, fateText, fullStop, guestState, holdText, interruptionOf, isOpen, isSubmitted, listText, missingApprovals, named,
  obstacleOf, orderText, plain, signersText, targetText, underOrderOf,
} from '../words.js';
import { mayHaveRun, mayHaveRunText } from '../restored.js';

/**
 * @typedef {import('../order/document.js').ReadOrder} ReadOrder
 * @typedef {import('../order/signing.js').Signature} Signature
 */

export async function show(place, [nonce], context) {
  const { get, post, session } = context;
  const path = `/v1/requests/${encodeURIComponent(nonce)}`;
  // The order is read once, so it can't change under the reader's finger.
  const order = await readRequest(nonce, await get(path));
  const shutdown = /** @type {{request: any, order: ReadOrder} | undefined} */ (
    order.signed?.after && await readShutdown(order.signed.after).catch(lacksShutdown(order))); // readOrder rejects an empty `after`
  if (shutdown?.order.refused) order.refused ||= shutdown.order.refused;
  /** @type {{busy: string, said: string, signature?: Signature, refusal: string}} */
  const state = { busy: '', said: '', signature: undefined, refusal: '' };
  /** @type {import('../decline.js').Draft} */
  const declining = {}; // the form stays as it is, whatever colleagues do
  const me = session.person ?? session.name;
  const keep = keeper(context, draw), again = requester(context, draw), repeat = repeatNote(context, draw, declining);
  const answers = decliner(draw, decline, declining);
  let request, policy, next = [], before, guest, plan, stay, freeze, successor, recycled = [];
  let answered = 0; // counts the service's answers to the reader's changes

  const askHost = oneAtATime(readHost);
  let stage, follower; // of the request, when the host was last asked; and the request that waits for this one

  await context.follow(look);

  // readShutdown reads the order that must have shut the guest down first.
  async function readShutdown(nonce) {
    const request = await get(`/v1/requests/${encodeURIComponent(nonce)}`);
    return { request, order: await readRequest(nonce, request) };
  }

  // readHost adds what Proxmox VE says now, unless that is about another guest. The page doesn't wait for it.
  async function readHost() {
    const wanted = order.signed?.target.guest;
    if (!wanted || !session.scopes.includes('read')) {
      plan = null;
    } else if (knownObstacles(request).map(decodeObstacle).some(isAnotherGuest)) {
      [guest, plan] = [null, null];
    } else {
      guest = await describe(get, wanted.vmid) ?? null;
      if (context.signal.aborted) return;
      draw();
      plan = await readPlan(get, order.signed);
    }
    if (!context.signal.aborted) draw();
  }

  async function look() {
    const none = problem => {
      if (problem.status === 403) return undefined; // callers that only request need no policy
      throw problem;
    };
    const answeredBefore = answered;
    const [now, rules, open, bin, frozen] = await Promise.all([
      get(path), get('/v1/policy').catch(none), get('/v1/requests?state=open&limit=20'),
      order.signed?.set_aside && readBin(context), readFreeze(context),
    ]);
    successor ??= await readSuccessor(get, now.status);
    if (!same(fromBase64(now.document), order.payload)) order.refused = 'The service shows another request than a moment ago.';
    if (answered === answeredBefore) request = asSigned(now, order); // or it would show the time before the change
    policy = rules;
    freeze = frozen;
    recycled = bin?.guests ?? [];
    next = open.requests.filter(r => r.nonce !== nonce && !r.status?.blocked && r.may_sign.includes(me));
    follower = followerWarning(request, open.requests);
    draw();

    const stageNow = [guestState(request), request.status?.waits_for, knownObstacles(request).map(o => decodeObstacle(o).field)].join();
    if (isOpen(request) && stageNow !== stage) askHost();
    stage = stageNow;
    return accountOf(request).is === 'running' || request.obstacles?.length > 0; // people remove obstacles on the host
  }

  function draw() {
    stay = recycled.map(keep.updated).find(g => g.nonce === nonce);
    const account = accountOf(request);
    const { headline, lead, body } = isOpen(request) ? asked(account) : hasRun(request) ? carriedOut(account) : ended(account);
    context.title(headline);
    if (before !== undefined && before !== headline) context.say(headline);
    before = headline;
    const open = isOpen(request), deciding = open && !approved() && !stranded();
    const label = deciding ? 'What you sign' : !request.standing && (approved() || isSubmitted(request)) ? 'What was signed'
      : 'The request';
    const first = shutdown?.order.signed && shutdown.order;
    const inBin = stay && (deciding && declines()
      ? stayNote({ ...stay, why: stay.why || 'If you decline, it is kept' }, undefined, again.button(stay), { countsApprovals: false })
      : stayNote(stay, request.status?.phase !== 'running' && keep.button(stay), again.button(stay), { countsApprovals: false }));
    renew(place,
      element('div', { class: open ? 'column request' : 'column', key: 'column' },
        element('header', { class: 'head' }, open && hasNoUndo(order) && noUndoBand(', no undo'),
          element('h1', {}, named(headline, request)), [lead].flat(Infinity).some(Boolean) && element('p', { class: 'lead' }, lead)),
        order.refused && element('section', { class: 'note harm', role: 'alert', key: 'refused' }, icon('alert'),
          element('div', {}, element('h2', {}, 'Don’t approve this'),
            element('p', {}, `${order.refused} Tell the people who run the service.`))),
        !open && state.refusal && element('p', { role: 'status', key: 'refusal' }, state.refusal),
        open && freezeNote(freeze, effectOn([request])),
        repeat(request.status),
        body,
        !deciding && inBin,
        !stay && stranded() && element('p', { key: 'stranded' }, again.button(request)),
        again.said(),
        keep.said(recycled),
        order.signed && orderFrame(order, { label, seals: !open && seals(request), decided: !open, origin: request.origin }),
        first && element('section', { key: 'shutdown' }, orderFrame(first, { label: 'This comes first', decided: !open, origin: shutdown?.request.origin })),
        open && [
          besides(request, guest, plan, me, deciding && inBin),
          fold(order.signed && detailsFrame(order, 'Also signed'), first && detailsFrame(first, 'Also signed, for the shutdown'),
            background(request, guest, plan, session)),
        ]),
      element('aside', { class: open && 'beside', key: 'aside' }, open ? decide() : nextForYou(next)));
  }

  // approved reports whether enough people have signed, and the operation waits for its day.
  function approved() {
    return isOpen(request) && !stranded() && !missingApprovals(request);
  }

  // stranded reports whether the order can't run any more, even with all approvals.
  function stranded() {
    return guestState(request) === 'stranded';
  }

  // haveApproved names the people who have approved, the reader first.
  function haveApproved() {
    if (request.standing) return `It was removed ${underOrderOf(request.standing.signed_by)}, and needs no approval.`;
    const others = request.approvals.map(a => a.person).filter(person => person !== me);
    const hasReader = others.length < request.approvals.length;
    return `${listText(hasReader ? ['You', ...others] : others)} ${others.length === 1 && !hasReader ? 'has' : 'have'} approved.`;
  }

  // asked shows an open request.
  function asked(account) {
    return {
      headline: !approved() && !stranded() ? `${orderText(request)}?`
        : stay && (stay.since || !stranded()) ? `${targetText(request)} is in the recycle bin`
        : request.status?.blocked || stranded() ? `${orderText(request)}: the request can’t run`
        : holdText(request) || request.status?.waits_for === 'approval' ? `${orderText(request)}: the request is held back`
        : account.headline,
      lead: [
        mayHaveRun(request) && `${mayHaveRunText} `,
        approved() && [
          `${haveApproved()} `,
          stay ? fateText(request.status) : waitsFor(request),
        ],
        request.by_agent && `${account.requester} requested it, and wrote the reason.`,
        request.by_agent && awaitsFirstApproval(request) && ` ${fullStop(request.why)}`,
      ],
      body: warnings(request, guest, plan, approved() || stranded(), follower),
    };
  }

  // ended shows a request that is over, although no operation has ended it.
  function ended(account) {
    return {
      headline: account.headline,
      lead: [
        endingText(account, successor), !stay && keepRemark(request),
        `${account.requester} requested it `, time(request.made_at), ': ', element('q', {}, request.reason),
      ],
      body: account.attempt && storyLink(),
    };
  }

  // carriedOut shows how the operation is going, and then how it ended.
  function carriedOut(account) {
    const { is, headline, why, at } = account;
    return {
      headline,
      lead: is === 'running' ? `${haveApproved()} It goes on, and you can close this page.`
        : request.status?.waits_for === 'settlement' ? ['The outcome is unknown. ', element('a', { href: `#/settle/${nonce}` }, 'Settle it')]
        : named(why, request) || (at && `Its outcome was recorded ${relativeText(Date.parse(at))}.`),
      body: [steps(request, account), storyLink()],
    };
  }

  function storyLink() {
    return element('p', { key: 'story' }, element('a', { href: `#/op/${nonce}` }, 'Everything that happened'));
  }

  // declines reports whether the page offers Decline. A guest in the recycle bin has Keep once nothing is left to approve.
  function declines() {
    const role = policy?.roles.find(r => r.name === order.signed?.role);
    if (!mayDecline(request, role, session)) return false;
    const canKeep = stay && mayWithdraw(request, session);
    if (!canKeep || declining.isOpen) return true;
    return !approved() && !stranded();
  }

  // decide offers yes and no, or says why the reader can't approve here.
  function decide() {
    const said = text => element('small', { role: 'status', key: 'said' }, state.said || text);
    if (approved() || stranded()) {
      return declines() && element('section', { class: 'act decide', key: 'decide' }, answers(undefined, state), said(''));
    }
    const { passkeys, why, command, make } = standing(request, order, policy, session);
    const missing = request.needed - request.approvals.length;
    const first = hasNoUndo(order) ? 'first harm' : 'first';
    const yes = !why &&
      (request.after ? element('a', { class: `button ${first}`, key: 'both', href: `#/together/${nonce}` },
        'Approve it with the shutdown')
        : element('button', { class: first, type: 'button', key: 'sign', disabled: Boolean(state.busy), onclick: () => approve(passkeys) },
          state.busy || (state.signature ? 'Send the approval again'
            : element('span', {}, named(`Approve: ${lower(orderText(request))}`, request)))));
    return element('section', { class: 'act decide', key: 'decide' },
      element('header', {},
        element('h2', {}, why ? 'Approval' : missing === 1 ? 'The last approval is yours' : 'It needs your approval')),
      why && element('p', { key: 'why' }, why, command && [' Run: ', element('code', {}, command)],
        make && [' ', element('a', { href: '#/you' }, 'Make a passkey')]),
      declines() ? answers(yes, state) : yes,
      said(!why && 'Your passkey’s prompt won’t show these details.'));
  }

  async function approve(passkeys) {
    await act('Waiting for your passkey…', async () => {
      state.signature ??= await sign(orders, order.payload, passkeys, context.signal);
      state.busy = 'Sending your approval…';
      draw();
      takeAnswer(await post(`${path}/signatures`, state.signature));
      state.said = 'Your approval is on record.';
    }, () => request.approvals.some(a => a.key === state.signature?.key) ? 'Your approval is on record.' : '');
  }

  async function decline(reason) {
    const isDeclined = () => ['declined', 'kept', 'vanished'].includes(request.status?.outcome);
    const isAnswered = await act('Declining…', async () => {
      const insist = insisting(warning => {
        state.said = warning;
        if (!context.signal.aborted) draw();
      });
      const declined = await insist(`${path}/withdraw`, { reason });
      takeAnswer(declined);
      state.said = toolsWarning([declined]);
    }, () => isDeclined() ? 'It is declined.' : '');
    return isAnswered || isDeclined();
  }

  function takeAnswer(answer) {
    request = asSigned(answer, order);
    answered++;
  }

  // act does one thing at a time. If the answer was lost, it looks how the request stands; `done`
  // returns what is on record by then. act returns whether the service has accepted the change.
  async function act(what, change, done) {
    if (state.busy) return false;
    Object.assign(state, { busy: what, said: '', refusal: '' });
    draw();

    const problem = await change().then(() => undefined, error => error);
    if (context.signal.aborted) return false;
    if (problem) await explain(problem, done);
    else state.signature = undefined;

    state.busy = '';
    draw();
    return !problem;
  }

  // explain shows why a change has failed, and how the request stands now: a colleague may have ended it.
  async function explain(problem, done) {
    const lost = problem.status === 0 || problem.status === 429 || problem.status >= 500; // it may have been taken
    const isCurrent = problem.status !== undefined && await context.look().then(() => true, () => false);

    state.said = textOf(problem, request.name);
    if (lost && isCurrent) state.said = done() || `Send it again, which is safe. It is not on record yet. ${state.said}`;
    if (!lost) state.refusal = `Nothing was recorded for you. ${state.said}`;
    if (!lost || done()) state.signature = undefined;
  }
}

const lower = text => text[0].toLowerCase() + text.slice(1);

/**
 * asSigned replaces what the service says of a request with what its order says, so that headline and button can't differ from it.
 * @param {Record<string, any>} request
 * @param {ReadOrder} order
 */
function asSigned(request, { signed }) {
  if (!signed) return request;
  const { class: cls, target, params, reason, requested_by, expect } = signed;
  return { ...request, class: cls, target, params, reason, requested_by, name: expect.name ?? request.name };
}

// readRequest reads the order from the exact bytes that are signed, and checks that the list of losses
// is the one that the order holds the digest of. `refused` says why no signature is offered.
export async function readRequest(nonce, request) {
  const payload = fromBase64(request.document);
  /** @type {ReadOrder} */
  const order = { payload, sha256: hex(await sha256(payload)), refused: '' };
  try {
    order.signed = readOrder(payload);
    if (order.signed.nonce !== nonce) throw new Error('The service sent another request than this one.');
    if (order.signed.set_aside !== undefined) return order; // it lists no losses, which change in the recycle bin
    const lost = lostItems(request.plan.takes_away);
    if (order.signed.expect.plan === undefined) throw new Error('The request holds no digest of what would be lost.');
    if (order.signed.expect.plan !== await planDigest(order.signed, lost)) {
      throw new Error('The service’s list of what would be lost is not the one that the request was made for.');
    }
    order.lost = lost;
  } catch (thrown) {
    const err = /** @type {Error & {field?: string}} */ (thrown);
    order.refused = err.field ? `The request is malformed: ${err.message}.` : err.message;
  }
  return order;
}

// lacksShutdown handles a failed read of the shutdown that an order waits for. It is recorded second.
export const lacksShutdown = order => problem => {
  if (problem.status !== 404) throw problem;
  order.lacksShutdown = true;
};

// waitsFor says why an approved operation doesn't run yet.
const waitsFor = ({ status, why }) =>
  comingDay({ status }) ? ['It runs ', time(status.runs_at, 'on'), ', unless it is declined. ']
    : `${fullStop((why ?? '').replace(/^enough people have signed\. /, ''))} `;

// warnings lists the reasons not to sign now, or why a signed operation may not run.
function warnings(request, guest, fresh, signed, follower) {
  const { plan } = request, obstacles = knownObstacles(request);
  return warningNote(request, [
    !signed && request.status?.blocked && { title: 'An approval won’t help', more: fullStop(request.status.why) },
    ...objections(request),
    follower,
    ...planWarnings(fresh ?? plan),
    lastBackupWarning(request),
    ...obstacles.map(o => {
      const { title, more } = obstacleOf(o, request), up = decodeObstacle(o).field === 'status' && guest && upText(guest);
      return { title, more: up ? `${capital(up)}. ${more}` : more };
    }),
    obstacles.some(o => !['lock', 'locked'].includes(decodeObstacle(o).field)) && // those say what an approval does
      {
        more: `If it ${signed ? 'runs' : 'is approved'} before that, ` +
          `nothing ${signed ? 'is done' : 'runs'} and it must be requested again.`,
      },
    uncheckedWarning(request),
    usersWarning(request),
    ...earlierDecisions(request),
    !request.set_aside && guestState(request) === 'stranded' && { title: 'This can’t run any more', more: fullStop(request.wait.why) },
    interruptionOf(request),
    presentBackupWarning(request, fresh),
    ...addressWarnings(plan),
    ...pruneWarnings(plan),
  ]);
}

// usersWarning names the others that use what would be lost, unless an obstacle does.
export function usersWarning({ plan, obstacles = [] }) {
  const users = [...new Set(plan.takes_away.flatMap(i => i.users ?? []))];
  return users.length > 0 && !obstacles.map(decodeObstacle).some(isInUse) &&
    { title: 'Others use what would be lost', more: `${listText(users)}.` };
}

// warningNote shows warnings about a request, each with a title and more text. It skips those that don't apply.
export function warningNote(request, warnings) {
  const all = warnings.filter(Boolean);
  const isRepeated = (title, i) => i > 0 && all[i - 1].title === title;
  return all.length > 0 && element('section', { class: 'note look', key: 'warnings' }, icon('alert'),
    element('div', {},
      all.map(({ title, more }, i) => [
        title && !isRepeated(title, i) && element('h2', { key: title }, named(title, request)),
        more && element('p', { key: `${title} ${more}` }, plain(more)),
      ])));
}

// besides shows what people need for their decision, and the signature doesn't cover.
function besides(request, guest, fresh, me, inBin) {
  const { plan } = request;
  const hasBackups = plan.target.guest && plan.class !== 'host-call'; // a call's plan lists none
  const warned = backupWarning(fresh ?? plan) && typeof backupOf(fresh ?? plan) === 'string'; // the warning has said it all
  const snapshots = request.set_aside && (fresh ? snapshotsOf(fresh) : []);
  const day = !request.set_aside && comingDay(request);
  return element('section', { class: 'unsigned', key: 'besides' },
    element('h2', {}, missingApprovals(request) ? 'Not part of what you sign' : 'Not signed'),
    factList([
      ['Backup', hasBackups && !warned && presentBackup(request, fresh)],
      ['Guest', guest === null ? stateText('look', 'Unknown') : guestSummary(guest, snapshots)],
      ['Not seen', presentGaps(request, fresh).map(g => element('p', {}, `${capital(g.what)}: ${plain(g.why)}`))],
      ['Runs', day && [time(day, 'moment'), ' at the earliest']],
      ['Replaces', request.replaces && element('a', { href: `#/request/${request.replaces}` }, 'An earlier request, whose approvals no longer count')],
      ['Approvals', approvals(request, me)],
      [
        'Losses',
        plan.takes_away.filter(i => i.kind !== 'config' && i.note && !/^[a-z]+\d*$/.test(i.note)) // not just a drive's name
          .map(i => element('p', {}, `${i.name}: ${plain(i.note)}`)),
      ],
    ]),
    inBin);
}

const snapshotsOf = plan => plan.takes_away.filter(i => i.kind === 'snapshot').map(i => i.name);

// background shows the rest of what the service says.
function background(request, guest, fresh, session) {
  const { plan } = request;
  const remains = plan.remains.filter(i => !['backup', 'active-job', 'sdn-address'].includes(i.kind))
    .map(i => ({ snapshot: 'snapshot ', 'backup-job': 'backup job ' }[i.kind] ?? '') + i.name);
  return element('section', { class: 'unsigned', key: 'background' },
    element('h2', {}, 'Not signed'),
    factList([
      ['Requested', time(request.made_at, 'moment'), request.asked_by !== request.requested_by && `, through ${request.asked_by}`],
      ...guestFacts(guest).filter(([name]) => ['Traffic', 'Size'].includes(name)),
      [fresh ? 'Snapshots' : 'Snapshots when requested', request.set_aside && listText(snapshotsOf(fresh ?? plan))],
      ['Also lost', plan.takes_away.filter(i => i.kind === 'config' && i.note).map(i => capital(plain(i.note.replace(/^with /, ''))))],
      ['Stays', listText(remains)],
    ]),
    request.target.guest &&
      element('p', { class: 'links' },
        element('a', { href: `#/guest/${request.target.guest.vmid}/${request.nonce.slice(0, 8)}` }, `History of ${targetText(request)}`),
        openInHost(session, request.target.guest)));
}

const howSigned = a => a.off_web ? ', in a terminal' : ', with a passkey';

// approvals lists who has approved an open request, and who still can.
function approvals(request, me) {
  const { approvals, may_sign: may, needed, why, expires_at: end } = request, missing = missingApprovals(request);
  const who = signersText(may.includes(me) ? ['you', ...may.filter(person => person !== me)] : may, needed - approvals.length);
  const count = missingText({ status: request.status, needed, signed: approvals.length });
  return [
    approvals.map(a => element('p', { key: a.key }, `${a.person}, `, time(a.at, 'within'), howSigned(a))),
    missing && element('p', { key: 'missing' },
      may.length > 0 && request.status?.blocked ? 'None can help.' : may.length === 0 ? `No one can approve it. ${fullStop(why || missing)}`
        : needed - approvals.length === 1 ? `${count}: ${who}.` : `${fullStop(missing)} It needs ${who}.`,
      ' Expires ', time(end), '.'),
  ];
}

const seals = ({ approvals }) => approvals.length > 0 && element('ul', { class: 'seals', 'aria-label': 'Signatures', key: 'seals' },
  approvals.map(a => element('li', { key: a.key }, element('b', {}, a.person), element('small', {}, time(a.at, 'moment'), howSigned(a)))));

const nextForYou = next => next.length > 0 && element('section', { key: 'next' }, element('h2', {}, 'Next for you'),
  element('ul', { class: 'links' },
    next.slice(0, 5).map(r => element('li', { key: r.nonce }, element('a', { href: `#/request/${r.nonce}` }, orderText(r))))));

// hasRun reports whether a request's own operation is running, or has ended it.
const hasRun = request => isSubmitted(request) && [undefined, 'succeeded', 'failed'].includes(request.status?.outcome) &&
  request.status?.phase !== 'stranded';

// keepRemark returns what the service adds to the reason for a keep, such as a disk that is missing.
function keepRemark({ status, wait }) {
  const reason = `${status?.why}; `;
  return status?.ended_by && wait?.why?.startsWith(reason) && `${fullStop(wait.why.slice(reason.length))} `;
}

function steps(request, { is, word, sign, colour, at, authority }) {
  const { phase, waits_for: need } = request.status ?? {};
  const sent = is === 'succeeded' || (phase === 'running' && need !== 'launch');
  const step = (key, style, sign, text, at, current) =>
    element('li', { key, class: style, 'aria-current': current && 'step' }, icon(sign, 'mark'), element('b', {}, text),
      at && time(at, 'seconds'));
  return element('section', { key: 'steps' }, element('ol', { class: 'steps' },
    authority && (request.standing ? step('signed', 'safe', 'done', `Removed ${authority}`, request.made_at)
      : step('signed', 'safe', 'done', capital(authority), request.approvals.at(-1)?.at)),
    sent && step('same', 'safe', 'done', request.target.guest ? 'Still the same machine' : 'Still what people signed for'),
    is === 'running' ? step('now', 'yours', 'running', sent ? 'Proxmox VE is working on it' : 'Looking at the target again', undefined, true)
      : step('end', colour, sign, word, at)));
}

const alike = (a, b) => a.toLowerCase() === b.toLowerCase();

// standing returns the passkeys with which the reader can sign here, or why there are none.
export function standing(request, order, policy, session) {
  const command = `writ approve ${request.nonce.slice(0, 8)} --key FILE`;
  if (order.refused) return { why: 'This request can’t be approved.' };
  if (order.signed.standing_order) return { why: 'A standing order covers this, so it takes no approval.' };
  if (order.lacksShutdown) return { why: 'The guest’s shutdown isn’t requested yet.' };
  if (!session.scopes.includes('submit') || !policy) return { why: 'You can read this, but not approve it: that needs the scope submit.' };
  // On the service's own machine callers aren't told apart. The key shows who has signed.
  const local = session.by === 'local', me = session.person ?? session.name;
  const signed = new Set(request.approvals.map(a => a.person));
  const offWeb = new Set(request.approvals.filter(a => a.off_web).map(a => a.person));
  const role = policy.roles.find(r => r.name === order.signed.role);
  if (!local && !request.may_sign.includes(me)) {
    if (signed.has(me)) {
      const others = signersText(request.may_sign, request.needed - signed.size);
      return { why: `You have approved.${others && ` It needs ${others}.`}` };
    }
    if (alike(order.signed.requested_by, me) && !role?.requester_counts) return { why: 'You requested this, so others must approve it.' };
    if (!role?.holders.includes(me)) return { why: `People approve this as ${order.signed.role}, and you don’t hold that role.` };
    const none = !policy.keys.some(k => k.person === me && k.counts);
    return { why: none ? 'You have no key yet.' : 'None of your keys counts for this role.', make: none };
  }
  if (request.needed - signed.size <= (role?.off_web ?? 0) - offWeb.size) {
    return { why: 'The missing signature must be made in a terminal, with another key than a passkey.', command };
  }
  if (request.status?.blocked) return { why: `An approval won’t help: “${orderText(request)}” can’t run.` };
  const { keys, lacks, make } = passkeysOf(policy, local ? request.may_sign : [me]);
  return lacks ? { why: lacks, command, make } : { passkeys: keys };
}

// awaitsFirstApproval reports whether a request for the recycle bin is open, and has no approval yet.
const awaitsFirstApproval = r => r.set_aside && r.approvals.length === 0 && isOpen(r);
