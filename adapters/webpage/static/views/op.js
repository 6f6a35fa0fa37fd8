// One operation: what became of it, how that came about, and how to check it.

import { accountOf } from '../account.js';
import { needsPeople, nextStep, optionOf, whyInFlight } from '../advice.js';
import { element, icon, renew } from '../element.js';
import { storyByAttempt } from '../attempts.js';
import { readCause } from '../cause.js';
import { endingText, readSuccessor } from '../ending.js';
import { eventList } from '../events.js';
import { stateMachine } from '../machine.js';
import { backupFact, backupOf, factList, openInHost } from '../facts.js';
import { opFacts } from '../opfacts.js';
import { decodeObstacle, differenceOf } from '../phrases.js';
import { repeatNote } from '../repeat.js';
import { taskLog } from '../tasklog.js';
import { withReadersTimes } from '../time.js';
import { storyOfRequest } from '../story.js';
import { capital, fullStop, named, namesIn, plain, targetText } from '../words.js';

const over = ['succeeded', 'failed', 'voided'];

export async function show(place, [nonce], context) {
  const { get } = context;
  // People can also sign an operation without a request.
  const request = await get(`/v1/requests/${encodeURIComponent(nonce)}`).catch(problem => {
    if (problem.status === 404) return undefined;
    throw problem;
  });
  const left = request && backupOf(request.plan);
  let before, verified = false, redraw, successor, cause;
  const repeat = repeatNote(context, () => redraw());
  const update = () => context.signal.aborted || redraw();
  const showLog = taskLog(() => get(`/v1/ops/${encodeURIComponent(nonce)}/log`), update);
  const showEvents = eventList(update);

  await context.follow(look);

  async function look() {
    const op = await get(`/v1/ops/${encodeURIComponent(nonce)}`).catch(problem => {
      if (problem.status === 404 && request) context.replace(`#/request/${nonce}`); // it still needs approvals
      throw problem;
    });
    const waiting = over.includes(op.state) && !op.corrupt ? undefined : (await get('/v1/recovery')).ops.find(o => o.nonce === nonce);
    successor ??= await readSuccessor(get, op.status);
    cause ??= await readCause(get, op);
    redraw = () => draw(op, waiting);
    redraw();
    if (op.state === 'succeeded') verify();
    return !over.includes(op.state) || op.status?.phase === 'waiting';
  }

  // verify asks once whether the backup that is left is intact: a Proxmox Backup Server knows.
  async function verify() {
    if (verified || !/:backup\/(vm|ct)\//.test(left?.name)) return;
    verified = true;
    const planQuery = new URLSearchParams({ class: 'backup-delete', node: request.plan.target.node, volume: left.name });
    const plan = await get(`/v1/plan?${planQuery}`).catch(() => undefined);
    left.verification = plan?.takes_away[0]?.verification;
    update();
  }

  function draw(answer, waiting) {
    const events = answer.events;
    const started = events.find(e => e.type === 'OpStarted')?.data;
    const failed = events.findLast(e => e.type === 'OpFailed')?.data;
    const asker = { asked_by: request?.asked_by, by_agent: request?.by_agent, origin: request?.origin };
    const account = accountOf({ ...asker, ...answer, params: started?.intent?.params });
    const { headline } = account, blocked = account.is === 'blocked';
    const spared = blocked && namesIn(answer.status.failure.why)?.found;
    const op = { ...answer, name: spared || answer.name };
    if (before !== undefined && before !== headline) context.say(headline);
    before = headline;
    context.title(headline);
    const lead = leadOf(op, account, waiting, successor);
    renew(place,
      element('div', { class: 'column' },
        element('header', { class: 'head' }, element('h1', {}, named(headline, op)),
          lead && element('p', { class: 'lead' }, lead)),
        opFacts(answer, account, request, cause),
        waiting && (waiting.indeterminate || needsPeople(waiting)) && unknown(waiting, nonce),
        blocked && versus(op, request, failed.evidence?.reasons ?? []),
        repeat(answer.status, started?.submitted_by),
        element('section', { key: 'story' }, element('h2', {}, 'What happened'),
          answer.events_omitted > 0 && element('p', { class: 'under' }, `${answer.events_omitted} older events are left out.`),
          storyByAttempt(request ? storyOfRequest(request) : [], events, account.is, answer.status?.late_noes, op.name),
          showEvents(events))),
      element('aside', {},
        !op.corrupt && stateMachine(events, blocked),
        (op.target?.guest || op.upid) && element('section', { key: 'left' },
          request && op.target?.guest && op.state === 'succeeded' && [
            element('h2', {}, 'What is left'),
            factList([['Backup', backupFact(request.plan)], ['Where', left.name && element('code', {}, left.name)]]),
          ],
          op.target?.guest &&
            element('p', { class: 'links' },
              element('a', { href: `#/guest/${op.target.guest.vmid}${blocked ? '' : `/${nonce.slice(0, 8)}`}` },
                `History of ${targetText(op)}`),
              !isGone(op) && openInHost(context.session, op.target.guest)),
          op.upid && showLog(op)),
        element('section', { key: 'check' }, element('h2', {}, 'Check it yourself'), factList([
          ['ID', element('code', {}, nonce)],
          ['Every event', element('code', {}, `writ ops show ${nonce.slice(0, 8)}`)],
          [blocked ? 'Why blocked' : 'Why allowed', element('code', {}, `writ audit why ${nonce.slice(0, 8)}`)],
        ]))));
  }
}

const isGone = op => op.class === 'guest-destroy' && op.state === 'succeeded';

function leadOf(op, account, waiting, successor) {
  if (waiting && !waiting.corrupt && (waiting.indeterminate || needsPeople(waiting))) return whyInFlight(waiting);
  if (op.state === 'voided') return endingText(account, successor);
  return named(account.why, op.status) || (!op.reason && capital(plain(op.detail ?? '')));
}

const unknown = (item, nonce) => element('section', { class: 'note look', key: 'unknown' }, icon('unknown'),
  element('div', {}, element('h2', {}, item.corrupt ? 'Its record is unreadable' : 'The outcome is unknown'),
    nextStep(item),
    item.corrupt && element('p', { key: 'corrupt' }, fullStop(item.corrupt)),
    !item.corrupt && !optionOf(item, 'unknown').refusal &&
      element('p', { key: 'settle' }, element('a', { href: `#/settle/${nonce}` }, 'Look, and settle it'))));

const fields = { ctime: 'Created', volumes: 'Disks', 'snapshot.time': 'Snapshot made', macs: 'MAC addresses',
  smbios_uuid: 'SMBIOS UUID', writ_id: 'writ ID',
  uid: 'Unique ID', rtime: 'Registered' };

const isMoment = /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC$/;

// versus compares what people had signed for with what writ found.
function versus({ target, name }, request, reasons) {
  const differs = reasons.map(decodeObstacle).map(differenceOf).filter(Boolean).map(d => [d.member, d.signed, d.found]);
  const rows = Object.keys(fields).flatMap(name => differs.filter(([field]) => field === name));
  if (rows.length === 0) return undefined;
  const cell = value =>
    element('td', { role: 'cell' },
      value === '' || value === 'none' ? 'None'
        : isMoment.test(value) ? withReadersTimes(value) : element('code', {}, value));
  const head = (text, who) => element('th', { role: 'columnheader', scope: 'col' }, text,
    who && element('b', { class: who.length <= 24 && 'guest' }, who));
  return element('table', { class: 'versus', role: 'table', key: 'versus' },
    element('thead', { role: 'rowgroup' }, element('tr', { role: 'row' },
      head(target.guest ? `Number ${target.guest.vmid}` : ''),
      head('The request was for', request?.name ?? differs.find(([f]) => f === 'name')?.[1] ?? name),
      head('It is now', name))),
    element('tbody', { role: 'rowgroup' }, rows.map(([field, want, got]) => element('tr', { role: 'row' },
      element('th', { role: 'rowheader', scope: 'row' }, fields[field]), cell(want), cell(got)))));
}
