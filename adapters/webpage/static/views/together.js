// Several requests that one signature approves. The page reads each order from the bytes that it hashes,
// and signs the list of exactly these hashes.

import { insisting, textOf } from '../api.js';
import { decliner, mayDecline } from '../decline.js';
import { element, icon, renew, reveal } from '../element.js';
import { addressWarnings, backupWarning, isAboutBackups, lastBackupWarning, planWarnings, pruneWarnings } from '../facts.js';
import { effectOn, freezeNote, readFreeze } from '../frozen.js';
import { callEach } from '../keepmany.js';
import { toldOnce } from '../once.js';
import { knownObstacles, uncheckedWarning } from '../present.js';
import { base64 } from '../order/bytes.js';
import { batchOf, batches } from '../order/document.js';
import { hasNoUndo, lossOfAll, noUndoBand, orderFrame } from '../order/frame.js';
import { sign } from '../order/signing.js';
import { outcomeRow, section } from '../rows.js';
import { earlierDecisions, followerWarning, objections } from '../stay.js';
import { dayText, time } from '../time.js';
import {
  askerText, comingDay, countText, fullStop, interruptionOf, isOpen, lacksApproval, listText, obstacleOf, plain, targetText,
} from '../words.js';
import { lacksShutdown, readRequest, standing, usersWarning, warningNote } from './request.js';

/**
 * @typedef {import('../api.js').Failure} Failure
 * @typedef {{request: {class: string, target: object, name: string | undefined}, warning: {title: string, lacks?: string}}} Warned
 */

export async function show(place, [list], context) {
  const { get, post, session } = context;
  const me = session.person ?? session.name;
  const pathOf = nonce => `/v1/requests/${encodeURIComponent(nonce)}`;
  // The orders are read once, so they can't change under the reader's finger.
  const all = [];
  for (const nonce of new Set(list.split(','))) await add(nonce);
  const policy = await get('/v1/policy').catch(problem => {
    if (problem.status !== 403) throw problem; // callers that only request need no policy
  });
  /** @type {{busy: string, said: string, signature?: import('../order/signing.js').Signature}} */
  const state = { busy: '', said: '', signature: undefined };
  const answers = decliner(draw, declineAll);
  let freeze, openRequests = [];
  await context.follow(look);

  async function look() {
    if (state.busy) return true;
    await readAgain();
    if (!state.busy) draw();
    return all.some(({ request }) => request.status?.phase === 'running');
  }

  // readAgain reads the state of the requests that haven't ended, but not their orders.
  async function readAgain() {
    const [{ requests }, frozen] = await Promise.all([get('/v1/requests?state=open&limit=200'), readFreeze(context)]);
    [freeze, openRequests] = [frozen, requests.filter(r => !all.some(({ request }) => request.nonce === r.nonce))];
    await callEach(all.filter(({ request }) => request.status?.phase !== 'ended'), entry =>
      update(entry, requests.find(r => r.nonce === entry.request.nonce)));
  }

  // update takes a request's state from a list, or else reads it. If that fails, the next look tries again.
  async function update(entry, listed) {
    const before = entry.request;
    const now = listed ?? await get(pathOf(before.nonce)).catch(() => undefined);
    if (!now || entry.request !== before) return; // the answer to the reader's own action is newer

    if (now.document_sha256 !== entry.order.sha256) entry.order.refused ||= 'The service shows another request than a moment ago.';
    entry.request = { ...before, ...now };
  }

  // add reads a request, and the one for the shutdown that it waits for.
  async function add(nonce) {
    if (all.some(o => o.request.nonce === nonce)) return;
    const request = await get(pathOf(nonce));
    const order = await readRequest(nonce, request);
    all.push({ request, order });
    if (isOpen(request) && order.signed?.after) await add(order.signed.after).catch(lacksShutdown(order));
  }

  // undecided returns the open requests that the reader hasn't approved. Colleagues may have, so that they only wait for their day.
  function undecided() {
    return all.filter(({ request }) => isOpen(request) && !request.approvals.some(a => a.person === me));
  }

  function unapproved() {
    return undecided().filter(({ request }) => lacksApproval(request));
  }

  // declineAll goes on after a failure: a request that has begun to run must not keep the others open.
  async function declineAll(reason) {
    const open = undecided(), failed = [];
    const insist = insisting(warning => {
      state.said = warning;
      if (!context.signal.aborted) draw();
    });
    let sent = 0;
    state.said = '';
    await callEach(open, async entry => {
      Object.assign(state, { busy: `Declining: ${++sent} of ${open.length}…`, signature: undefined });
      if (!context.signal.aborted) draw();
      await insist(`${pathOf(entry.request.nonce)}/withdraw`, { reason }).then(now => { entry.request = now; },
        problem => failed.push({ order: entry.request, text: `${targetText(entry.request)}: ${textOf(problem, entry.request.name)}` }));
    });
    if (context.signal.aborted) return false;
    Object.assign(state, {
      busy: '',
      said: failed.length > 0 ? `Not declined: ${toldOnce(failed).join(' ')}`
        : `You declined ${countText(open.length, 'request', 'requests').toLowerCase()}.`,
    });
    draw();
    return failed.length === 0;
  }

  function draw() {
    const open = unapproved(), declinable = undecided(), others = all.filter(entry => !open.includes(entry));
    const title = open.length === 0 ? 'Nothing is left to approve here'
      : open.length === 1 ? 'Approve this request?'
      : `Approve ${countText(open.length, 'request', 'requests').toLowerCase()} together?`;
    const warned = /** @type {Warned[]} */ (
      open.map(({ request }) => ({ request, warning: backupWarning(request.plan) })).filter(w => w.warning));
    const ofAll = warnings => open.flatMap(({ request }) => warnings(request.plan).map(({ more }) => `${targetText(request)}: ${more}`));
    const pruned = ofAll(pruneWarnings), addresses = ofAll(addressWarnings);
    const lastBackups = new Set(open.flatMap(({ request }) => lastBackupWarning(request) ?? []).map(w => `${w.title}. ${w.more}`));
    const first = [...new Set([...lastBackups, ...toldOnce(open.flatMap(({ request }) => warningsOf(request, openRequests)))])];
    const oldest = open.filter(o => ['guest-destroy', 'restore-overwrite'].includes(o.request.class)).map(o => o.request.made_at).sort()[0];
    const refused = all.find(({ request, order }) => isOpen(request) && order.refused);
    const lost = lossOfAll(open.map(({ order }) => order).filter(order => order.signed));
    const final = open.filter(({ order }) => hasNoUndo(order)).map(({ request }) => targetText(request));
    context.title(title);
    renew(place,
      element('div', { class: 'column request', key: 'column' },
        element('header', { class: 'head' },
          final.length > 0 && noUndoBand(final.length === open.length ? ', no undo' : ` for ${listText([...new Set(final)])}`),
          element('h1', {}, title),
          element('p', { class: 'lead' },
            open.length > 0
              ? `One signature approves exactly ${others.length > 0 ? 'what is under “What you sign”' : 'these'}, and nothing else.`
              : element('a', { href: '#/' }, 'Back to the start')),
          declinable.length === 0 && element('p', { role: 'status', key: 'said', hidden: !state.said }, state.said),
          [...new Set(open.filter(o => o.request.by_agent).map(o => askerText(o.request)))]
            .map(agent => element('p', { key: agent }, `${agent} made requests here, and wrote their reasons.`))),
        refused && element('section', { class: 'note harm', role: 'alert', key: 'refused' }, icon('alert'),
          element('div', {}, element('h2', {}, 'Don’t approve this'),
            element('p', {}, `${targetText(refused.request)}: ${refused.order.refused} Tell the people who run the service.`))),
        open.length > 0 && freezeNote(freeze, effectOn(open.map(({ request }) => request))),
        first.length > 0 && element('section', { class: 'note look', key: 'first' }, icon('alert'),
          element('div', {}, element('h2', {}, 'Read this first'), first.map(text => element('p', { key: text }, text)))),
        warned.length > 0 && element('section', { class: 'note look', key: 'warned' }, icon('alert'),
          element('div', {}, [...new Set(warned.map(w => w.warning.title))].map(title => [
            element('h2', { key: title }, title),
            element('p', { key: `${title} more` }, `Of ${listText(warned.filter(w => w.warning.title === title).map(warnedTarget))}.`),
          ]))),
        oldest && element('p', { key: 'age' }, 'Backups weren’t checked again. The first of these requests was made ', time(oldest), '.'),
        addresses.length > 0 && element('section', { class: 'note look', key: 'addresses' }, icon('alert'),
          element('div', {}, element('h2', {}, 'Other guests may lose their IP addresses'),
            addresses.map(text => element('p', { key: text }, text)))),
        pruned.length > 0 && element('section', { class: 'note look', key: 'pruned' }, icon('alert'),
          element('div', {}, element('h2', {}, 'Backup jobs delete older backups'), pruned.map(text => element('p', { key: text }, text)))),
        section(open.length > 0 ? 'No longer part of this' : 'What became of each',
          others.map(({ request }) => outcomeRow(request, me))),
        lost && element('section', { class: 'note harm', key: 'lost' }, icon('bin'), element('div', {}, element('h2', {}, lost))),
        open.map(frameOf)),
      element('aside', { class: declinable.length > 0 && 'beside', key: 'aside' },
        declinable.length > 0 && decide(open, declinable, refused)));
  }

  function frameOf({ request, order }) {
    const day = comingDay(request);
    const frameHasDay = () => order.signed?.set_aside && dayText(new Date(day)) === dayText(new Date(order.signed.not_before));
    const later = day && !frameHasDay();
    return order.signed && element('section', { key: request.nonce }, orderFrame(order, { withDetails: true, origin: request.origin }),
      later && element('p', { key: 'runs' }, 'It runs ', time(day, 'on'), ' at the earliest.'),
      warningNote(request, request.plan.unknown.filter(gap => !isAboutBackups(gap))
        .map(({ what, why }) => ({ more: `Not seen: ${what}: ${fullStop(why)}` }))));
  }

  function decide(open, declinable, refused) {
    const each = open.map(({ request, order }) => standing(request, order, policy, session));
    const stops = refused ? { why: 'These can’t be approved.' }
      : open.length === 0 ? { why: 'No approval is missing, but you can still decline.' } : each.find(s => s.why);
    // A passkey must count for all of them.
    const passkeys = stops ? []
      : each[0].passkeys.filter(k => each.every(s => s.passkeys.some(other => other.fingerprint === k.fingerprint)));
    const yes = !stops &&
      element('button', {
        class: open.some(({ order }) => hasNoUndo(order)) ? 'first harm' : 'first',
        type: 'button',
        key: 'sign',
        disabled: Boolean(state.busy),
        onclick: () => approve(open, passkeys),
      },
        state.busy || (state.signature ? 'Send the approval again' : open.length === 1 ? 'Approve it' : `Approve all ${open.length}`));
    const declines = declinable.every(({ request, order }) =>
      mayDecline(request, policy?.roles.find(r => r.name === order.signed?.role), session));
    return element('section', { class: 'act decide', key: 'decide' },
      element('header', {}, element('h2', {}, stops ? 'Approval' : 'They need your approval'),
        element('p', {}, 'Expires ', time(declinable.map(o => o.request.expires_at).sort()[0]))),
      stops && element('p', { key: 'why' }, stops.why),
      declines ? answers(yes, { label: declinable.length === 1 ? 'Decline' : `Decline all ${declinable.length}`, busy: state.busy }) : yes,
      element('small', { role: 'status', key: 'said' }, state.said || (!stops && 'Your passkey’s prompt won’t show these details.')));
  }

  async function approve(open, passkeys) {
    if (state.busy) return;
    Object.assign(state, { busy: 'Waiting for your passkey…', said: '' });
    draw();
    let sending; // the request that gets the signature
    try {
      if (!state.signature) {
        const payload = await batchOf(open.map(({ order }) => order.payload));
        state.signature = { ...await sign(batches, payload, passkeys, context.signal), batch: base64(payload) };
      }
      // An operation comes before the shutdown that it waits for, so that an interruption never leaves a
      // guest that is shut down for nothing.
      const first = open.filter(({ order }) => order.signed.after);
      for (const [i, entry] of [...new Set([...first, ...open])].entries()) {
        state.busy = `Sending your approval: ${i + 1} of ${open.length}…`;
        draw();
        sending = entry.request;
        entry.request = await post(`${pathOf(sending.nonce)}/signatures`, state.signature);
      }
      state.said = 'Your approval is on record.';
      state.signature = undefined;
    } catch (thrown) {
      const problem = /** @type {Failure} */ (thrown);
      if (context.signal.aborted) return;
      const rejected = problem.status >= 400 && problem.status < 500 && problem.status !== 429;
      if (rejected) state.signature = undefined;
      state.said = textOf(problem, sending?.name);
      if (sending) {
        state.said = `Your approval stopped at ${targetText(sending)}. ${state.said}`;
        await callEach(open, entry => update(entry)); // one may have ended, or have the approval after all
      }
      if (state.signature) state.said = `Send it again, which is safe. ${state.said}`;
      if (context.signal.aborted) return;
    }
    state.busy = '';
    draw();
    if (sending) reveal(place.querySelector('.list > li'));
    reveal(place.querySelector('[role=status]'));
  }
}

// warningsOf lists the reasons not to sign a request. Each names its target.
const warningsOf = (request, openRequests) => [
  ...objections(request), ...knownObstacles(request).map(o => obstacleOf(o, request)), followerWarning(request, openRequests),
  ...planWarnings(request.plan), uncheckedWarning(request), usersWarning(request), ...earlierDecisions(request), interruptionOf(request),
].filter(Boolean).map(({ title, more }) =>
  ({ order: request, text: `${title.includes(targetText(request)) ? '' : `${targetText(request)}: `}${title}. ${plain(more)}` }));

/** @param {Warned} warned */
const warnedTarget = ({ request, warning: { lacks } }) => targetText(request) + (lacks ? ` (without ${lacks})` : '');
