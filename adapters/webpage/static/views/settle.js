// Settles an operation whose outcome is unknown: people look, say what became of it, and sign that.
// The service keeps the first signatures. #/settle/NONCE/RESOLUTION is a link from a released version, which holds them.

import { nextStep, optionOf, whyInFlight } from '../advice.js';
import { textOf } from '../api.js';
import { element, renew } from '../element.js';
import { inHost } from '../facts.js';
import { base64, bytesOf, fromBase64, hex, sha256 } from '../order/bytes.js';
import { payloadOf, readResolution, resolutions } from '../order/document.js';
import { tidyReason } from '../order/text.js';
import { passkeysOf, sign } from '../order/signing.js';
import { canonical } from '../order/strict.js';
import { claimWords } from '../order/words.js';
import { pause } from '../live.js';
import { time, instantText } from '../time.js';
import { fullStop, listText, named, orderText, plain, questionText, targetText } from '../words.js';

// What people can say, with the short form for the button.
const claims = {
  none: ['failed', 'Nothing was changed, and the operation can do nothing more', 'nothing was changed'],
  done: ['succeeded', 'It was done completely', 'it was done'],
  partial: ['failed', 'It was done in part', 'it was done in part'],
  unknown: ['failed', 'No one can tell any more what was done', 'no one can tell'],
};

const validFor = 3600; // seconds

export async function show(place, [nonce, handedOn], context) {
  const { get, post, session } = context;
  const me = session.person ?? session.name;
  const local = session.by === 'local'; // callers aren't told apart; the key shows who has signed
  const state = { busy: '', said: '', draft: undefined, settled: undefined, own: false, gone: false };
  if (handedOn) state.draft = await draftOf(envelopeOf(handedOn), nonce);
  let item, policy, roles;

  await context.follow(async () => {
    const [recovery, rules] = await Promise.all([get('/v1/recovery'), get('/v1/policy')]);
    item = recovery.ops.find(o => o.nonce === nonce);
    policy = rules;
    roles = policy.roles.filter(r => r.resolves);
    if (!state.busy && !handedOn && !state.own) {
      // Add new signatures to what the reader sees. Don't replace it with another resolution: they may be about to sign.
      const open = (item?.resolutions ?? []).map(r => JSON.parse(atob(r.envelope)));
      const signed = state.draft ? open.find(e => e.payload === state.draft.envelope.payload) : open[0];
      state.gone = Boolean(state.draft) && !signed;
      if (signed) state.draft = await draftOf(signed, nonce);
    }
    draw();
    return item !== undefined; // recovery keeps looking
  });

  // advice shows the next step, and where to look in Proxmox VE.
  function advice() {
    const { guest, node } = item.target;
    return element('section', { key: 'advice', class: 'advice' }, element('h2', {}, 'What to do'), nextStep(item),
      session.proxmox_url && node && element('p', { class: 'links', key: 'host' },
        guest && inHost(session, `${guest.type}/${guest.vmid}`, {}, 'Open the guest in Proxmox VE'),
        inHost(session, `node/${node}:=tasks`, {}, `Open the tasks of ${node}`)));
  }

  function evidence() {
    const lines = [item.detail, item.upid && `Its task is ${item.upid}`, ...item.advice ? [] : item.look].filter(Boolean);
    return lines.length > 0 && element('details', { key: 'evidence' }, element('summary', {}, 'The evidence'),
      lines.map(line => element('p', {}, fullStop(line))));
  }

  function draw() {
    if (state.settled || !item) {
      context.title('Settled');
      renew(place, element('div', { class: 'column' }, element('header', { class: 'head' },
        element('h1', {}, state.settled ? 'It is settled' : 'There is nothing to settle'),
        element('p', { class: 'lead' }, state.settled ? fullStop(state.settled.detail) : 'This operation has ended, or never began.')),
      element('p', {}, element('a', { href: `#/op/${nonce}` }, 'See what became of it'))));
      return;
    }
    const title = questionText(item);
    context.title(title);
    renew(place,
      element('div', { class: 'column', key: 'column' },
        element('header', { class: 'head' }, element('h1', {}, named(title, item)),
          element('p', { class: 'lead' }, whyInFlight(item))),
        !state.draft && advice(),
        state.draft
          ? [
            frame(state.draft),
            element('p', { key: 'other' },
              element('button', { type: 'button', onclick: startOver },
                isStale(state.draft) ? 'Look again' : 'I saw something else')),
          ]
          : choices(),
        state.draft && advice(), // what people are about to sign comes first
        evidence()),
      element('aside', { class: state.draft && 'beside', key: 'aside' },
        element('section', {}, element('h2', {}, 'Waiting for this'),
          element('p', {}, `writ holds back every other operation on ${targetText(item)} until this is settled.`)),
        state.draft && decide(state.draft)));
  }

  // startOver shows the form again, with what was said before.
  function startOver() {
    Object.assign(state, { before: state.draft.said, draft: undefined, said: '', own: true });
    draw();
  }

  function choices() {
    if (item.corrupt || !item.revision) {
      return element('p', { key: 'no' },
        item.corrupt ? `It can’t be settled, because its record is unreadable: ${plain(item.corrupt)}`
          : 'Nothing was sent to Proxmox VE yet. It ends on its own, and there is nothing to settle.');
    }
    const { refusal } = optionOf(item, 'unknown');
    if (refusal) return element('p', { key: 'no' }, `It can’t be settled now: ${refusal}.`);
    if (roles.length === 0) return element('p', { key: 'no' }, 'The policy has no role that settles operations (resolve: true).');
    const others = [...new Set(policy.keys.map(k => k.person))].filter(p => p !== me);
    const held = roles.filter(r => r.holders.includes(me));
    const offered = held.length > 0 ? held : roles;
    const asksRequester = local || offered.some(r => !r.requester_counts);
    const option = name => element('option', { value: name }, name);
    const passkeys = passkeysOf(policy, local ? offered.flatMap(r => r.holders) : [me]);
    return element('form', { key: 'claim', onsubmit: event => { event.preventDefault(); claim(new FormData(event.target), offered); } },
      (local || held.length > 0) && passkeys.lacks !== '' && element('p', { class: 'note look', key: 'no-passkey' }, withoutPasskey(passkeys)),
      element('fieldset', {}, element('legend', {}, 'What did you see?'),
        Object.keys(claims).map(choice)),
      element('label', {}, 'How do you know?',
        element('input', { name: 'why', value: state.before?.reason, required: true, maxlength: 1024, autocomplete: 'off' }),
        element('span', { class: 'hint' }, 'One line, for the next person and for the record')),
      asksRequester && element('label', {}, 'Who asked you to settle it?',
        element('select', { name: 'asked', required: true }, element('option', { value: '' }, 'Choose'), others.map(option),
          !local && option(me)),
        element('span', { class: 'hint' }, 'Their own signature counts only if the role says so')),
      offered.length > 1 && element('label', {}, 'Sign as', element('select', { name: 'role' }, offered.map(r => option(r.name)))),
      element('p', {}, element('button', { class: 'first' }, 'Read what you would sign')), element('p', { role: 'status' }, state.said));
  }

  // withoutPasskey says why the reader can't sign on this page, and what they can do instead.
  function withoutPasskey({ lacks, make }, effect) {
    const command = ['writ recovery settle', nonce.slice(0, 8), effect, '--key FILE'].filter(Boolean).join(' ');
    return element('span', {}, lacks, ' Run: ', element('code', {}, command),
      make && [' ', element('a', { href: '#/you' }, 'Make a passkey')]);
  }

  // choice offers an answer, or says why it isn't possible.
  function choice(effect) {
    const { refusal, warning, advised } = optionOf(item, effect);
    const hint = refusal ? `Not possible: ${refusal}.`
      : [advised && 'This fits the evidence best.', warning && `Careful: ${warning}.`].filter(Boolean).join(' ');
    return element('label', { class: 'choice', key: effect },
      element('input', {
        type: 'radio', name: 'effect', value: effect, required: true, disabled: Boolean(refusal),
        checked: !refusal && state.before?.effect === effect,
      }),
      element('span', {}, claims[effect][1], hint && element('span', { class: 'hint' }, hint)));
  }

  // claim writes the resolution. What is shown and signed is then read from its bytes.
  async function claim(form, offered) {
    const effect = form.get('effect'), now = Math.floor(Date.now() / 1000) * 1000;
    const at = ms => new Date(ms).toISOString().replace('.000Z', 'Z');
    try {
      const payload = payloadOf({
        version: 1, nonce, audience: session.audience, attempt: item.attempt, revision: item.revision,
        verdict: claims[effect][0], effect, role: form.get('role') ?? offered[0].name,
        requested_by: form.get('asked') ?? me, not_before: at(now), expires_at: at(now + validFor * 1000),
        reason: tidyReason(form.get('why')),
      });
      state.draft = await draftOf({ payload: base64(payload), payloadType: resolutions.type, signatures: [] }, nonce);
      Object.assign(state, { said: '', own: true });
    } catch (err) {
      state.said = textOf(err);
    }
    draw();
    place.querySelector('article.order')?.scrollIntoView(); // on a phone, the form was far below it
  }

  function roleOf({ said }) { return policy.roles.find(r => r.name === said.role); }

  // missingFor counts the signatures that a resolution still needs.
  function missingFor(draft) {
    const role = roleOf(draft);
    const counted = signersOf(draft.envelope, policy).filter(p => role?.requester_counts || p !== draft.said.requested_by);
    return Math.max(0, (role?.quorum ?? 1) - counted.length);
  }

  function frame(draft) {
    const { said, digest, envelope } = draft, signers = signersOf(envelope, policy), missing = missingFor(draft);
    const { warning } = optionOf(item, said.effect);
    const field = (name, value, wide) => element('div', { class: wide && 'all' }, element('dt', {}, name), element('dd', {}, value));
    return element('article', { class: 'order', key: 'order' },
      element('header', {}, element('small', {}, 'What you sign'), claims[said.effect][1]),
      element('div', {}, element('h3', {}, 'The operation'), element('p', { class: 'ink' }, named(orderText(item), item))),
      warning && element('div', {}, element('h3', { class: 'lost' }, 'This may be wrong'), element('p', {}, `writ sees that ${warning}.`)),
      element('div', {}, element('h3', {}, signers.length > 0 ? `What ${signers[0]} saw` : 'What you saw'),
        element('blockquote', {}, `“${said.reason}”`)),
      element('div', {},
        element('h3', { class: said.effect === 'none' && 'lost' },
          said.effect === 'none' ? 'If this is wrong, it could be done twice' : 'The operation can’t run again'),
        element('p', { class: 'ink' }, plain(claimWords(said).follows)),
        said.effect !== 'none' &&
          element('p', {},
            'writ then stops holding back other operations on this target. ' +
              'A late call of this operation could still act on whatever has the target’s number by then.')),
      element('div', {}, element('dl', { class: 'fields' },
        field('Operation', [element('code', {}, said.nonce)], true),
        field('Attempt', said.attempt),
        field('After event', said.revision),
        field('Signed as', said.role),
        field('Requested by', said.requested_by),
        field('Valid from', instantText(said.not_before)),
        field('Valid until', instantText(said.expires_at)),
        field('For', element('code', {}, said.audience), true),
        field('SHA-256', element('code', {}, digest), true))),
      element('ul', { class: 'seals', 'aria-label': 'Signatures' },
        signers.map(name => element('li', { key: name }, element('b', {}, name), element('small', {}, 'Has signed'))),
        missing > 0 &&
          element('li', { class: 'open', key: 'open' }, element('b', {}, signers.includes(me) ? 'Another person' : 'You'),
            element('small', {}, missing === 1 ? 'The last signature it needs' : `${missing} signatures are missing`))));
  }

  // isStale reports whether something has happened to the operation since. The service only sends resolutions that still fit.
  function isStale({ said }) {
    return state.own || handedOn ? said.attempt !== item.attempt || said.revision !== item.revision : state.gone;
  }

  function decide(draft) {
    const { said, envelope } = draft, role = roleOf(draft), signers = signersOf(envelope, policy), missing = missingFor(draft);
    const stale = isStale(draft), { refusal } = optionOf(item, said.effect);
    const able = (local ? role?.holders ?? [] : [me]).filter(p => !signers.includes(p));
    const passkeys = passkeysOf(policy, able), { keys, lacks } = passkeys;
    const why = stale ? 'This no longer counts: the operation, the policy or a key has changed. Look again, and sign what you see.'
      : refusal ? `This answer isn’t possible: ${refusal}.`
      : able.length === 0 ? '' : !local && !role?.holders.includes(me) ? `You don’t hold the role ${said.role}.`
      : lacks && withoutPasskey(passkeys, said.effect);
    const button = (text, onclick, first) =>
      element('button', { key: text, class: first && 'first', type: 'button', disabled: Boolean(state.busy), onclick }, text);
    return element('section', { class: 'act decide', key: 'decide' },
      element('header', {},
        element('h2', {},
          refusal ? 'It can’t be settled like this'
            : missing === 0 ? 'Enough people have signed'
            : signers.includes(me) ? 'You have signed'
            : missing === 1 && signers.length > 0 ? 'The last signature is yours' : 'It needs your signature'),
        element('p', {}, 'Expires ', time(said.expires_at))),
      why && element('p', { key: 'why' }, why),
      !stale && !refusal && missing === 0 && button('Settle it now', handIn, true),
      !why && missing > 0 && able.length > 0 && button(`Sign: ${claims[said.effect][2]}`, () => vouch(keys), true),
      element('small', { role: 'status', key: 'said' }, state.busy || state.said || (!why && 'Your passkey’s prompt won’t show these details.')));
  }

  // vouch signs, and has the service keep the signature for the next person. The last one settles it.
  async function vouch(keys) {
    const { draft } = state;
    await act('Waiting for your passkey…', async () => {
      const { key, signature } = await sign(resolutions, fromBase64(draft.envelope.payload), keys, context.signal);
      const envelope = { ...draft.envelope, signatures: [...draft.envelope.signatures, { keyid: key, sig: signature }] };
      const kept = await post(`/v1/recovery/${nonce}/signatures`, { envelope: base64(bytesOf(canonical(envelope))) });
      Object.assign(state, { draft: await draftOf(JSON.parse(atob(kept.envelope)), nonce), own: false });
      state.said = kept.missing ? `Your signature is on record. ${listText(kept.may_sign, 'or')} can sign next.` : '';
    });
    if (!state.said && missingFor(state.draft) === 0) await handIn();
  }

  async function handIn() {
    await act('Settling it…', async () => {
      const body = { envelope: base64(bytesOf(canonical(state.draft.envelope))) };
      for (let tries = 0; ; tries++) {
        try {
          state.settled = await post(`/v1/recovery/${nonce}/resolve`, body);
          return;
        } catch (problem) {
          // Recovery is working on the operation right now.
          if (problem.reason !== 'held' || tries === 20) throw problem;
          await pause((problem.retryAfter || 1) * 1000, context.signal);
        }
      }
    });
  }

  async function act(what, change) {
    if (state.busy) return;
    Object.assign(state, { busy: what, said: '' });
    draw();
    try {
      await change();
    } catch (problem) {
      if (context.signal.aborted) return;
      const lost = problem.status === 0 || problem.status >= 500;
      state.said = textOf(problem) + (lost ? ' Try again: it can’t be settled twice.' : '');
    }
    state.busy = '';
    draw();
  }
}

// envelopeOf reads the resolution in a link.
function envelopeOf(text) {
  try {
    const bytes = fromBase64(text.replaceAll('-', '+').replaceAll('_', '/'));
    const { payload, payloadType, signatures } = JSON.parse(new TextDecoder().decode(bytes));
    if (payloadType !== resolutions.type || !signatures.every(s => typeof s.keyid === 'string' && typeof s.sig === 'string')) {
      throw new Error();
    }
    return { payload, payloadType, signatures: signatures.map(({ keyid, sig }) => ({ keyid, sig })) };
  } catch {
    throw Object.assign(new Error('The link is damaged. Ask for the whole link again.'), { status: 400 });
  }
}

// draftOf reads a resolution from the exact bytes that are signed.
async function draftOf(envelope, nonce) {
  const payload = fromBase64(envelope.payload), said = readResolution(payload);
  if (said.nonce !== nonce) {
    throw Object.assign(new Error('The resolution is about another operation than the link says.'), { status: 400 });
  }
  return { envelope, said, digest: hex(await sha256(payload)) };
}

// signersOf names the people whose keys have signed, as the signatures claim.
const signersOf = ({ signatures }, policy) =>
  [...new Set(signatures.map(s => policy.keys.find(k => k.fingerprint === s.keyid)?.person ?? 'a person without a known key'))];
