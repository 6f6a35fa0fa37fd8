// Shows the freezes that are in force, and ends them with a passkey. The page writes the document itself, for the newest one that it shows.

import { textOf } from '../api.js';
import { element, renew } from '../element.js';
import { freezer } from '../frozen.js';
import { base64, bytesOf, hex } from '../order/bytes.js';
import { payloadOf, readUnfreeze, unfreezes } from '../order/document.js';
import { tidyReason } from '../order/text.js';
import { passkeysOf, sign } from '../order/signing.js';
import { canonical } from '../order/strict.js';
import { reasonField } from '../reason.js';
import { readBin } from '../stay.js';
import { time } from '../time.js';
import { countText, guestState, listText, runsAt } from '../words.js';

const validFor = 600; // seconds, unless the role allows less

export async function show(place, _params, context) {
  const { get, post, session } = context;
  const me = session.person ?? session.name;
  const local = session.by === 'local'; // callers aren't told apart; the key shows who has signed
  const state = { busy: false, said: '', ended: false };
  const stop = freezer(context, draw);
  const drafts = new Map(); // by freeze, so that no reason is signed for a freeze that the reader hasn't seen
  let freeze, inForce, policy, bin;

  context.title('Freeze');
  await context.follow(look);

  async function look() {
    [{ freeze, freezes_in_force: inForce = [] }, policy, bin] = await Promise.all([
      get('/v1/standing?recent=true'), get('/v1/policy'), session.recycle_bin && readBin(context),
    ]);
    draw();
    return false;
  }

  function draw() {
    if (!freeze.frozen) {
      renew(place, element('div', { class: 'column' },
        element('header', { class: 'head' }, element('h1', {}, state.ended ? 'The freeze has ended' : 'Nothing is frozen'),
          element('p', { class: 'lead' }, 'Standing orders work, and guests in the recycle bin are destroyed on their day.')),
        element('p', {}, element('a', { href: '#/' }, 'Back to the start')),
        element('p', {}, stop.button(false)),
        stop.said(false)));
      return;
    }
    const several = inForce.length > 1;
    renew(place, element('div', { class: 'column', key: 'frozen' },
      element('header', { class: 'head' }, element('h1', {}, `${endText(inForce.length)}?`),
        inForce.map(f => element('p', { class: 'lead', key: f.freeze }, `${f.by} froze writ `, time(f.at, 'within'), `: “${f.reason}”`))),
      element('article', { class: 'order' },
        element('header', {}, element('small', {}, 'What you sign'), `Freeze ${freeze.freeze} ends`,
          several && `, and with it ${countText(inForce.length - 1, 'earlier freeze', 'earlier freezes').toLowerCase()}`),
        element('div', {}, element('h3', { class: 'lost' }, 'Guests can be destroyed again'),
          element('p', { class: 'ink' },
            'Programs can use their standing orders, and guests in the recycle bin are destroyed on their day.'),
          bin && released())),
      decide(),
      element('p', { role: 'status', key: 'said', hidden: !state.said }, state.said),
      element('p', { key: 'again' }, stop.button(false, 'Freeze for another reason')),
      stop.said(freeze.freeze)));
  }

  function released() {
    const guests = bin.guests.filter(g => !['stranded', 'leaving'].includes(guestState(g)));
    const when = g => {
      const { blocked, waits_for: need, also_waits_for: later } = g.status ?? {};
      if (g.hurry) return 'at once, if “Destroy now” is approved. The freeze doesn’t stop that';
      if (g.at_once) return 'at once. The freeze doesn’t stop that';
      if (need === 'approval') return 'once it is approved';
      if (blocked || need === 'resume' || later === 'obstacle') return 'once nothing else holds it back';
      if (new Date(runsAt(g)).getTime() > Date.now()) return time(runsAt(g), 'within');
      return 'overdue, so within a day. If its request expires first, it is stranded';
    };
    const item = g =>
      element('li', {}, `${g.name ?? 'Guest'} (${g.target.guest.vmid}), removed by ${g.removed_by ?? g.asked_by}: `, when(g));
    return element('div', {}, guests.length > 0 && element('ul', {}, guests.map(item)),
      element('p', {}, element('a', { href: '#/bin' }, 'To keep a guest, open the recycle bin')));
  }

  function decide() {
    const roles = policy.roles.filter(r => r.unfreezes), mine = roles.filter(r => local || r.holders.includes(me));
    const byOne = mine.filter(r => r.quorum === 1 && !r.off_web);
    const role = byOne.find(r => r.requester_counts) ?? byOne[0];
    const no = (...why) => element('p', { key: 'no' }, why);
    if (roles.length === 0) return no('No role can end a freeze. Add unfreeze: true to a role of the policy.');
    if (mine.length === 0) return no(`Only ${listText([...new Set(roles.flatMap(r => r.holders))], 'or')} can end it.`);
    if (!role) {
      return inTerminal('Your role needs more than one passkey for this.', mine[0]);
    }
    const { keys, lacks } = passkeysOf(policy, local ? role.holders : [me]);
    if (lacks) return inTerminal(lacks, role);
    const others = [...new Set(policy.keys.map(k => k.person))].filter(person => person !== me);
    const number = freeze.freeze;
    if (!drafts.has(number)) drafts.set(number, {});
    return element('form', { key: `end-${number}`, onsubmit: event => {
      event.preventDefault();
      end(number, role, keys, new FormData(event.target));
    } },
      reasonField(drafts.get(number), { label: 'Why can it end?', name: 'why', hint: 'One line, for the record' }),
      !role.requester_counts && element('label', {}, 'Who asked you to end it?',
        element('select', { name: 'asked', required: true }, element('option', { value: '' }, 'Choose'),
          others.map(name => element('option', { value: name }, name))),
        element('span', { class: 'hint' },
          `The role ${role.name} needs a second person. The record says that this name is only your word.`)),
      element('p', {}, element('button', { class: 'first', disabled: state.busy }, endText(inForce.length))));
  }

  // inTerminal shows the commands that end the freeze in a role.
  function inTerminal(why, role) {
    const file = `freeze-${freeze.freeze}.unfreeze`, requester = role.requester_counts && !local ? me : 'NAME';
    const commands = [
      `writ sign --unfreeze ${freeze.freeze} --role ${role.name} --audience ${session.audience} \\`,
      `  --requested-by ${requester} --reason 'TEXT' --key FILE`,
      ...role.quorum > 1 ? [`writ cosign ${file} --key FILE`] : [],
      `writ unfreeze ${file}`,
    ];
    return element('section', { key: 'terminal' },
      element('p', {}, `${why} Sign in the terminal:`),
      element('p', { class: 'after' }, element('code', { class: 'command' }, commands.join('\n'))),
      role.quorum > 1 && element('p', { class: 'after' }, `${role.quorum} people must sign: all but the first use writ cosign.`),
      !role.requester_counts && element('p', { class: 'after' }, 'NAME is the person who asks for this. Their signature doesn’t count.'));
  }

  async function end(number, role, keys, form) {
    if (state.busy) return;
    Object.assign(state, { busy: true, said: 'Waiting for your passkey…' });
    draw();
    try {
      const now = Math.floor(Date.now() / 1000);
      const payload = payloadOf({
        version: 1, nonce: hex(crypto.getRandomValues(new Uint8Array(16))), audience: session.audience, freeze: number, role: role.name,
        requested_by: form.get('asked') ?? me, reason: tidyReason(form.get('why')),
        not_before: instant(now), expires_at: instant(now + Math.min(validFor, secondsOf(role.max_lifetime))),
      });
      readUnfreeze(payload); // an invalid reason fails before the passkey is asked
      const { key, signature } = await sign(unfreezes, payload, keys, context.signal);
      const envelope = { payload: base64(payload), payloadType: unfreezes.type, signatures: [{ keyid: key, sig: signature }] };
      freeze = await post('/v1/freeze/end', { envelope: base64(bytesOf(canonical(envelope))) });
      Object.assign(state, { ended: true, said: freeze.frozen ? 'A newer freeze is in force.' : '' });
    } catch (problem) {
      state.said = textOf(problem);
    }
    await context.look().catch(() => {}); // after a refusal or a lost answer, too. If it fails, the view tries again.
    state.busy = false;
    if (!context.signal.aborted) draw();
  }
}

const endText = freezes => freezes > 2 ? `End all ${freezes} freezes` : freezes === 2 ? 'End both freezes' : 'End the freeze';

const instant = seconds => new Date(seconds * 1000).toISOString().replace('.000Z', 'Z');

const units = { s: 1, m: 60, h: 3_600, d: 86_400, w: 604_800 };

// secondsOf reads a duration of the policy, such as 1h30m.
const secondsOf = text => [...text.matchAll(/([\d.]+)([smhdw])/g)].reduce((sum, [, n, unit]) => sum + Math.floor(n * units[unit]), 0);
