// A guest: how it is now, and its story. With the id of an order, it is the guest of that order, even if another one has its number now.

import { element, icon, renew } from '../element.js';
import { backupFact, describe, factList, guestFacts, openInHost, trafficText, upText } from '../facts.js';
import { freezeNote, readFreeze } from '../frozen.js';
import { claimsSection } from '../ledger.js';
import { readPlan } from '../present.js';
import { isMoving, keeper, readBin, requester, stayNote } from '../stay.js';
import { dayText, time, withReadersTimes } from '../time.js';
import { askerText, capital, kindText, named, orderText, plain } from '../words.js';

export async function show(place, [number, id], context) {
  const { get, session } = context, vmid = Number(number);
  const order = id?.replace(/^([0-9a-f]{8})[0-9a-f]+$/, '$1'); // stories have short ids
  const me = session.person ?? session.name, reads = session.scopes.includes('read');
  const keep = keeper(context, draw), again = requester(context, draw);
  let guest, story, others, requests, stay, plan, planned, record, freeze;

  await context.follow(look);

  // askHost adds what would be lost with the guest, and again for another guest or order. The page doesn't wait for it.
  async function askHost() {
    const subject = JSON.stringify([guest?.identity, guest?.created, guest?.name, stay?.nonce, stay?.wait.state, requests.map(r => r.nonce)]);
    if (subject === planned) return;

    [planned, plan] = [subject, undefined];
    if (!guest || !reads) return;
    const found = await readPlan(get, { class: 'guest-destroy', target: { guest: { type: guest.type, vmid } } });
    if (subject !== planned || context.signal.aborted) return;
    plan = found;
    draw();
  }

  async function look() {
    const [now, stories, { requests: open }, { guests }, frozen] = await Promise.all([
      describe(get, vmid),
      // People must be able to keep the guest while the service rebuilds its stories.
      get(`/v1/stories?guest=${vmid}&limit=200&refusals=true`).catch(() => ({ guests: [], partial: true })),
      get('/v1/requests?state=open&limit=200'), readBin(context), readFreeze(context),
    ]);
    freeze = frozen;
    const all = stories.guests, newest = all.at(-1);
    const present = !now || (newest && isSame(newest, now)) ? newest : undefined;
    const asked = all.find(s => s.orders.includes(order) || s.entries[0].at === order) ??
      (order?.includes('T') ? all.find(s => !s.gone_at || Date.parse(order) <= Date.parse(s.gone_at)) : undefined); // a time in its life
    story = asked ?? (order && stories.partial ? undefined : present);
    const isPresent = story === present && (asked || !order || !stories.partial), here = ({ target }) => isPresent && target.guest?.vmid === vmid;
    [guest, requests, stay, record] = [isPresent ? now : undefined, open.filter(here), guests.find(here), stories];
    others = all.filter(s => s !== story).reverse();
    askHost();
    draw();
    return Boolean(stay) && isMoving(stay);
  }

  function draw() {
    stay &&= keep.updated(stay);
    const last = guest ?? story ?? {}, name = last.name || `Guest ${vmid}`;
    context.title(name);
    renew(place,
      element('div', { class: 'column' },
        element('header', { class: 'head' }, element('h1', {}, named(name, last)),
          element('p', { class: 'lead' },
            guest ? leadOf(guest)
              : story?.gone_at ? plain(story.headline)
              : reads ? `Proxmox VE has no guest with the number ${vmid} now, or doesn’t answer.`
              : 'To see how it is now, your access needs the scope read.')),
        keep.said(stay ? [stay] : []),
        again.said(),
        stay && stayNote(stay, keep.button(stay), again.button(stay)),
        stay && freezeNote(freeze,
          stay.hurry || stay.at_once ? 'The freeze doesn’t stop “Destroy now”.' : 'The guest stays until the freeze ends.'),
        requests.map(r => note(r, me)),
        guest?.traffic?.length > 1 && traffic(guest),
        element('section', { key: 'history' }, element('h2', {}, 'History'),
          story && !story.gone_at && element('p', { key: 'headline', class: 'under' }, plain(story.headline)),
          story ? element('ol', { class: 'story' }, story.entries.map(line).reverse())
            : !record.partial && element('p', {}, 'writ has done nothing with it.'),
          story?.doubts.map(text => element('p', { class: 'under' }, plain(text))),
          story && guest && !guest.identity &&
            element('p', { key: 'mixed', class: 'under' },
              `This ${kindText(guest)} has no unique ID. If it was just replaced outside writ, this is the history of the one before.`),
          record.partial && element('p', { key: 'partial', class: 'under' },
            'This history may be incomplete. For all of it, run ', element('code', {}, `writ audit why ${vmid} --verify`))),
        claimsSection(record.refused_writs ?? {}, vmid),
        others.length > 0 && element('section', { key: 'others' }, element('h2', {}, 'Other guests with this number'),
          others.map(s => element('p', {},
            element('a', { href: `#/guest/${vmid}/${s.orders[0] ?? s.entries[0].at}` }, s.name || `Guest ${vmid}`),
            s.gone_at && [', gone by ', time(s.gone_at, 'within')])))),
      guest && element('aside', {},
        element('section', {}, element('h2', {}, 'Now'),
          factList([...guestFacts(guest), ['Backup', plan && backupFact(plan)], ['Snapshots', plan && snapshotsText(plan)]]),
          element('p', { class: 'links' }, openInHost(session, guest))),
        session.scopes.includes('request') &&
          element('section', { class: 'act' },
            element('a', { class: 'button', href: `#/ask/${guest.type}/${vmid}` }, 'Request an operation'))));
  }
}

function leadOf(guest) {
  const state = { running: 'Running', paused: 'Paused', stopped: 'Switched off' }[guest.state], up = upText(guest);
  const place = state
    ? `${state} on ${guest.node} as ${kindText(guest)} ${guest.vmid}`
    : `${capital(kindText(guest))} ${guest.vmid} on ${guest.node}`;
  return `${place}${up && `, ${up}`}.`;
}

// isSame reports whether a story is about the guest on the host. The record may not know yet that the number was reused.
const isSame = (story, guest) =>
  story.identity && guest.identity ? story.identity === guest.identity && !story.fate.startsWith('destroyed') : !story.gone_at;

function snapshotsText({ takes_away: all }) {
  const made = all.filter(i => i.kind === 'snapshot').map(i => i.time ?? 0), newest = Math.max(...made);
  return made.length > 0 && `${made.length}${newest > 0 ? `, the newest from ${dayText(new Date(newest * 1000))}` : ''}`;
}

const note = (r, me) => element('section', { class: r.may_sign.includes(me) ? 'note yours' : 'note quiet', key: r.nonce },
  icon('sign'), element('div', {},
    element('h2', {}, `${askerText(r)} asked: ${orderText(r)}${r.at_once ? ' now' : r.set_aside ? ' on its day' : ''}`),
    element('p', {},
      r.may_sign.includes(me) && !r.status?.blocked
        ? r.needed - r.approvals.length === 1 ? 'Your signature is the last one needed. ' : 'It needs your signature. '
        : '',
      element('a', { href: `#/request/${r.nonce}` }, 'Read the request'))));

// traffic draws how much the guest sent and received on each day.
function traffic(guest) {
  const days = guest.traffic, most = Math.max(...days.map(d => d.bytes), 1);
  const points = days.map((d, i) => `${(i * 720 / (days.length - 1)).toFixed(1)} ${(117 - d.bytes / most * 100).toFixed(1)}`).join(' ');
  return element('section', { key: 'traffic' }, element('h2', {}, trafficText(guest)),
    element('p', { class: 'under' }, 'Network traffic a day'),
    element('figure', {},
      element('svg', {
        class: 'plot tall', viewBox: '0 0 720 120', preserveAspectRatio: 'none', role: 'img', 'aria-label': trafficText(guest),
      },
        element('path', { class: 'area', d: `M0 119 ${points} 720 119z` }),
        element('path', { class: 'base', d: 'M0 119.500h720' }),
        element('path', { class: 'curve', d: `M${points}` })),
      element('figcaption', { class: 'ends' }, [days[0], days.at(-1)].map(d => element('span', {}, dayText(new Date(d.day)))))));
}

const colours = {
  destroyed: 'final', outside: 'harm', missing: 'harm', failed: 'look', unknown: 'look', stranded: 'look', kept: 'safe', protected: 'safe',
};

// Entries of these kinds end with a person's reason.
const withReasons = ['requested', 'withdrawn', 'kept', 'late-no'];

function line({ at, kind, text, order }, index) {
  const view = ['destroyed', 'done', 'failed', 'unknown', 'protected', 'withdrawn', 'kept'].includes(kind) && order && `#/op/${order}`;
  const words = withReasons.includes(kind) ? withReadersTimes(text) : plain(text);
  return element('li', { key: `${at} ${index}`, class: colours[kind] },
    element('span', {}, dayText(new Date(at)), ' ', time(at, 'clock')),
    element('div', {}, view ? element('a', { href: view }, words) : words));
}
