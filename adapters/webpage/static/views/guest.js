// A guest: how it is now, and what writ did with it. Earlier guests that had its number are left out.

import { element, icon, renew } from '../element.js';
import { backupFact, describe, factList, guestFacts, openInHost, trafficText, upText } from '../facts.js';
import { isMoving, keeper, requester, stayNote } from '../stay.js';
import { dayText, time } from '../time.js';
import { askerText, capital, kindText, listText, named, newsText, orderText, outcomeOf, underOrderOf, whyText } from '../words.js';

export async function show(place, [number], context) {
  const { get, session } = context, vmid = Number(number);
  const me = session.person ?? session.name;
  const keep = keeper(context, draw, look), again = requester(context, draw);
  let guest, ops, requests, stay, end, plan, complete;

  await context.follow(look);
  askHost();

  // askHost adds what would be lost with the guest. The page doesn't wait for it.
  async function askHost() {
    if (!guest || !session.scopes.includes('read')) return;
    plan = await get(`/v1/plan?${new URLSearchParams({ class: 'guest-destroy', type: guest.type, vmid })}`).catch(() => undefined);
    if (!context.signal.aborted) draw();
  }

  async function look() {
    const [now, { ops: all, caught_up: caughtUp }, { requests: open },
      { guests }] = await Promise.all([
        describe(get, vmid), get(`/v1/ops?vmid=${vmid}&keeps_once=true&limit=200`),
        get('/v1/requests?state=open&limit=200'), get('/v1/bin'),
      ]);
    const here = ({ target }) => target.guest?.vmid === vmid;
    const gone = !now && all[0]?.class === 'guest-destroy' && all[0].outcome === 'done' ? all[0] : undefined;
    // People can also sign an operation without a request.
    end = gone && { ...gone, request: await get(`/v1/requests/${gone.nonce}`).catch(() => undefined) };
    [guest, ops, requests, stay, complete] = [now, all, open.filter(here), guests.find(here), caughtUp];
    draw();
    return Boolean(stay) && isMoving(stay);
  }

  function draw() {
    const last = guest ?? { ...ops[0]?.target?.guest, name: ops[0]?.name, identity: ops[0]?.identity };
    const name = last.name || `Guest ${vmid}`;
    // An order that was blocked names the guest before, and spared this one.
    const own = ops.filter(o =>
      last.identity && o.identity && o.outcome !== 'blocked' ? o.identity === last.identity : o.name === last.name);
    context.title(name);
    renew(place,
      element('div', { class: 'column' },
        element('header', { class: 'head' }, element('h1', {}, named(name, last)),
          element('p', { class: 'lead' },
            guest ? leadOf(guest)
              : end ? endOf(end) : `Proxmox VE has no guest with the number ${vmid} now, or doesn’t answer.`)),
        keep.said(),
        again.said(),
        stay && stayNote(stay, keep.button(stay), again.button(stay)),
        requests.map(r => note(r, me)),
        guest?.traffic?.length > 1 && traffic(guest),
        element('section', { key: 'history' }, element('h2', {}, 'History'),
          own.length > 0 ? element('ol', { class: 'story' }, own.map(line))
            : element('p', {},
              complete ? 'writ has done nothing with it.' : 'Unknown: the list of operations lags behind the record.'),
          own.length > 0 && !last.identity &&
            element('p', { key: 'mixed', class: 'under' },
              `This ${kindText(last)} has no unique ID. Earlier ones with its number and name can be in this list.`),
          own.length < ops.length &&
            element('p', { class: 'more' }, element('a', { href: `#/ops/${vmid}` }, 'Earlier guests with this number')))),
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

// endOf says when a guest was destroyed, who approved that, and since when it could have been kept.
const endOf = ({ since, signers, request, standing_order: standing }) => ['Destroyed ', time(since, 'on'),
  request?.set_aside_at && [', after it had been in the recycle bin since ', time(request.set_aside_at, 'within')], '. ',
  standing ? `It was removed ${underOrderOf(signers)}.` : signers?.length > 0 && `${listText(signers)} approved it.`];

function snapshotsText({ takes_away: all }) {
  const made = all.filter(i => i.kind === 'snapshot').map(i => i.time ?? 0), newest = Math.max(...made);
  return made.length > 0 && `${made.length}${newest > 0 ? `, the newest from ${dayText(new Date(newest * 1000))}` : ''}`;
}

const note = (r, me) => element('section', { class: r.may_sign.includes(me) ? 'note yours' : 'note quiet', key: r.nonce },
  icon('sign'), element('div', {},
    element('h2', {}, `${askerText(r)} asked: ${orderText(r)}`),
    element('p', {},
      r.may_sign.includes(me)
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

function line(o) {
  const { colour } = outcomeOf(o), why = whyText(o);
  return element('li', { key: o.nonce, class: colour !== 'quiet' && colour },
    element('time', { datetime: o.began }, dayText(new Date(o.began))),
    element('div', {}, element('a', { href: `#/op/${o.nonce}` }, newsText(o)), why && `: ${why}`));
}
