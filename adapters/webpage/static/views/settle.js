// Settles an operation whose outcome is unknown: people look, say what became of it, and sign that.
// The service keeps the first signatures.

import { nextStep, optionOf, whyInFlight } from '../advice.js';
import { textOf } from '../api.js';
import { claims, disagree, signedAnswers } from '../claims.js';
import { element, renew } from '../element.js';
import { inHost } from '../facts.js';
import { base64, bytesOf, fromBase64, hex, sha256 } from '../order/bytes.js';
import { payloadOf, readResolution, resolutions } from '../order/document.js';
import { tidyReason } from '../order/text.js';
import { passkeysOf, sign } from '../order/signing.js';
import { canonical } from '../order/strict.js';
import { claimWords } from '../order/words.js';
import { pause } from '../live.js';
import { targetFact } from '../opfacts.js';
import { reasonField } from '../reason.js';
import { time, instantText } from '../time.js';
import { fullStop, listText, named, orderText, plain, questionText, targetText } from '../words.js';

/**
 * @typedef {import('../api.js').Failure} Failure
 * @typedef {Awaited<ReturnType<typeof draftOf>>} Draft
 */

const validFor = 3600; // seconds

export async function show(place, [nonce], context) {
  const { get, post, session } = context;
  const me = session.person ?? session.name;
  const local = session.by === 'local'; // callers aren't told apart; the key shows who has signed
  /** @type {{busy: string, said: string, draft?: Draft, settled?: {detail: string}, own: boolean, hasSigned: boolean}} */
  const state = { busy: '', said: '', draft: undefined, settled: undefined, own: false, hasSigned: false };
  const { typed } = context; // the reader's own input. Nothing else ever writes to it.
  let item, answers, policy, roles, order;

  await context.follow(look);

  async function look() {
    const isFirst = !answers;
    const [recovery, rules] = await Promise.all([get('/v1/recovery'), get('/v1/policy')]);
    const queued = recovery.ops.find(o => o.nonce === nonce);
    if (!queued) order = await get(`/v1/orders/${nonce}`).catch(ignoreNotFound);
    [item, answers, policy] = [queued, signedAnswers(queued), rules];
    roles = policy.roles.filter(r => r.resolves);

    // Add new signatures to what the reader sees. Don't replace it with another resolution, nor the form: they may be about to sign.
    const shown = state.draft, stored = shown ? storedOf(shown) : isFirst && answers.length === 1 && answers[0];
    const now = stored && await draftOf(stored.envelope, nonce);
    if (now && state.draft === shown) Object.assign(state, { draft: now, own: false });

    if (answers.some(a => a.signed_by.includes(me))) state.hasSigned = true;
    draw();
    return item !== undefined; // recovery keeps looking
  }

  // storedOf returns the service's view of a resolution, once a signature for it is on record.
  function storedOf(draft) {
    return answers.find(a => a.envelope.payload === draft.envelope.payload);
  }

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
      renew(place, ended());
      return;
    }
    const title = questionText(item);
    context.title(title);
    renew(place,
      element('div', { class: 'column', key: 'column' },
        element('header', { class: 'head' }, element('h1', {}, named(title, item)),
          element('p', { class: 'lead' }, item.target.guest && `${targetFact(item)}. `, whyInFlight(item))),
        state.draft && disagreement(),
        !state.draft && [otherAnswers(), advice()],
        state.draft
          ? [
            frame(state.draft),
            element('p', { key: 'other' },
              element('button', { type: 'button', onclick: startOver },
                isStale(state.draft) ? 'Look again' : 'I saw something else')),
          ]
          : choices(),
        state.draft && [otherAnswers(), advice()], // what people are about to sign comes first
        evidence()),
      element('aside', { class: state.draft && 'beside', key: 'aside' },
        element('section', {}, element('h2', {}, 'Waiting for this'),
          element('p', {}, `writ holds back every other operation on ${targetText(item)} until this is settled.`)),
        state.draft && decide(state.draft)));
  }

  // ended says who has settled the operation, if people have.
  function ended() {
    const settlers = order?.settled_by ?? [], isSettled = Boolean(state.settled) || settlers.length > 0;
    const isOwn = Boolean(state.settled) || settlers.includes(me);
    const lead = state.settled ? fullStop(state.settled.detail)
      : isSettled ? `${listText(settlers)} settled it.` : 'This operation has ended, or never began.';
    const signature = isOwn ? 'Your signature is on record.' : state.hasSigned && 'It has ended without the answer that you signed.';
    return element('div', { class: 'column' },
      element('header', { class: 'head' }, element('h1', {}, isSettled ? 'It is settled' : 'There is nothing to settle'),
        element('p', { class: 'lead' }, lead, signature && ` ${signature}`)),
      !isOwn && typed.reason && element('p', {}, 'You had written: ', element('q', {}, typed.reason)),
      element('p', {}, element('a', { href: `#/op/${nonce}` }, 'See what became of it')));
  }

  // disagreement warns a signer that another answer says something else.
  function disagreement() {
    const others = answers.filter(a => a.effect !== /** @type {Draft} */ (state.draft).said.effect);
    return others.length > 0 && element('p', { class: 'note look', key: 'disagreement' },
      `People disagree. ${others.map(a => `${listText(a.signed_by)} signed “${claims[a.effect].short}”.`).join(' ')}`);
  }

  // otherAnswers lists what people have signed, besides the resolution that is shown.
  function otherAnswers() {
    const others = answers.filter(a => a.envelope.payload !== state.draft?.envelope.payload);
    const entry = a => element('li', { key: a.envelope.payload },
      element('p', {}, element('b', {}, `${listText(a.signed_by)} signed: ${claims[a.effect].text}`), element('br'), `“${a.reason}”`),
      element('p', { class: 'more' },
        element('button', { type: 'button', disabled: Boolean(state.busy), onclick: () => read(a) }, `Read ${a.signed_by[0]}’s answer`)));
    return others.length > 0 && element('section', { key: 'answers' },
      element('h2', {}, disagree(answers) ? 'The signed answers disagree' : 'Signed so far'),
      element('ul', { class: 'plain' }, others.map(entry)));
  }

  async function read({ envelope }) {
    Object.assign(state, { draft: await draftOf(envelope, nonce), said: '', own: false });
    showDraft();
  }

  function showDraft() {
    draw();
    place.querySelector('.note:has(+ .order), article.order')?.scrollIntoView(); // on a phone, the button was far below it
  }

  // startOver shows the form again, with what the reader has typed.
  function startOver() {
    Object.assign(state, { draft: undefined, said: '', own: true });
    draw();
    place.querySelector('form')?.scrollIntoView();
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
    const optionsOf = (field, names) => names.map(name => element('option', { value: name, selected: typed[field] === name }, name));
    const passkeys = passkeysOf(policy, local ? offered.flatMap(r => r.holders) : [me]);
    const onchange = ({ target }) => {
      typed[target.name] = target.value;
    };
    const onsubmit = event => {
      event.preventDefault();
      claim(new FormData(event.target), offered);
    };
    return element('form', { key: 'claim', onchange, onsubmit },
      (local || held.length > 0) && passkeys.lacks !== '' && element('p', { class: 'note look', key: 'no-passkey' }, withoutPasskey(passkeys)),
      element('fieldset', {}, element('legend', {}, 'What did you see?'),
        Object.keys(claims).map(choice)),
      reasonField(typed, { label: 'How do you know?', name: 'why', hint: 'One line, for the next person and for the record' }),
      asksRequester && element('label', {}, 'Who asked you to settle it?',
        element('select', { name: 'asked', required: true }, element('option', { value: '' }, 'Choose'),
          optionsOf('asked', local ? others : [...others, me])),
        element('span', { class: 'hint' }, 'Their own signature counts only if the role says so')),
      offered.length > 1 && element('label', {}, 'Sign as', element('select', { name: 'role' }, optionsOf('role', offered.map(r => r.name)))),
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
        checked: !refusal && typed.effect === effect,
      }),
      element('span', {}, claims[effect].text, hint && element('span', { class: 'hint' }, hint)));
  }

  // claim writes the resolution. What is shown and signed is then read from its bytes.
  async function claim(form, offered) {
    const effect = form.get('effect'), now = Math.floor(Date.now() / 1000) * 1000;
    const at = ms => new Date(ms).toISOString().replace('.000Z', 'Z');
    try {
      const payload = payloadOf({
        version: 1, nonce, audience: session.audience, attempt: item.attempt, revision: item.revision,
        verdict: claims[effect].verdict, effect, role: form.get('role') ?? offered[0].name,
        requested_by: form.get('asked') ?? me, not_before: at(now), expires_at: at(now + validFor * 1000),
        reason: tidyReason(form.get('why')),
      });
      state.draft = await draftOf({ payload: base64(payload), payloadType: resolutions.type, signatures: [] }, nonce);
      Object.assign(state, { said: '', own: true });
    } catch (err) {
      state.said = textOf(err);
    }
    showDraft();
  }

  function roleOf({ said }) { return policy.roles.find(r => r.name === said.role); }

  // missingFor counts the signatures that a resolution still needs.
  function missingFor(draft) {
    const role = roleOf(draft);
    const counted = signersOf(draft.envelope, policy).filter(p => role?.requester_counts || p !== draft.said.requested_by);
    return Math.max(0, (role?.quorum ?? 1) - counted.length);
  }

  // ableOf returns the people at this page whose signature would count. The service only knows that for stored resolutions.
  function ableOf(draft) {
    const role = roleOf(draft), signers = signersOf(draft.envelope, policy);
    const counts = person => !signers.includes(person) && (role.requester_counts || person !== draft.said.requested_by);
    const able = storedOf(draft)?.may_sign ?? role?.holders.filter(counts) ?? [];
    return local ? able : able.filter(person => person === me);
  }

  // whyUnable says why the reader's signature wouldn't count. It is empty if they have signed.
  function whyUnable({ said, envelope }, role) {
    if (local || signersOf(envelope, policy).includes(me)) return '';
    if (!role?.holders.includes(me)) return `You don’t hold the role ${said.role}.`;
    if (said.requested_by === me && !role.requester_counts) return 'This answer names you as having asked, so others must sign it.';
    return 'None of your keys counts for this role.';
  }

  function frame(draft) {
    const { said, digest, envelope } = draft, signers = signersOf(envelope, policy), missing = missingFor(draft);
    const { warning } = optionOf(item, said.effect);
    const field = (name, value, wide) => element('div', { class: wide && 'all' }, element('dt', {}, name), element('dd', {}, value));
    return element('article', { class: 'order', key: 'order' },
      element('header', {}, element('small', {}, 'What you sign'), claims[said.effect].text),
      element('div', {}, element('h3', {}, 'The operation'), element('p', { class: 'ink' }, named(orderText(item), item)),
        item.target.guest && element('p', {}, targetFact(item))),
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
          element('li', { class: 'open', key: 'open' }, element('b', {}, ableOf(draft).length > 0 ? 'You' : 'Another person'),
            element('small', {}, missing === 1 ? 'The last signature it needs' : `${missing} signatures are missing`))));
  }

  // isStale reports whether something has happened to the operation since. The service only sends resolutions that still fit.
  function isStale(draft) {
    const { attempt, revision } = draft.said;
    return state.own ? attempt !== item.attempt || revision !== item.revision : !storedOf(draft);
  }

  function decide(draft) {
    const { said, envelope } = draft, role = roleOf(draft), signers = signersOf(envelope, policy), missing = missingFor(draft);
    const stale = isStale(draft), { refusal } = optionOf(item, said.effect);
    const able = ableOf(draft);
    const passkeys = passkeysOf(policy, able), { keys, lacks } = passkeys;
    const why = stale ? 'This no longer counts: the operation, the policy or a key has changed. Look again, and sign what you see.'
      : refusal ? `This answer isn’t possible: ${refusal}.`
      : missing === 0 ? ''
      : able.length === 0 ? whyUnable(draft, role)
      : lacks && withoutPasskey(passkeys, said.effect);
    const button = (text, onclick, first) =>
      element('button', { key: text, class: first && 'first', type: 'button', disabled: Boolean(state.busy), onclick }, text);
    return element('section', { class: 'act decide', key: 'decide' },
      element('header', {},
        element('h2', {},
          refusal ? 'It can’t be settled like this'
            : missing === 0 ? 'Enough people have signed'
            : signers.includes(me) ? 'You have signed'
            : able.length === 0 ? 'It needs another person’s signature'
            : missing === 1 && signers.length > 0 ? 'The last signature is yours' : 'It needs your signature'),
        element('p', {}, 'Expires ', time(said.expires_at))),
      why && element('p', { key: 'why' }, why),
      !stale && !refusal && missing === 0 && button('Settle it now', handIn, true),
      !why && missing > 0 && able.length > 0 && button(`Sign: ${claims[said.effect].short}`, () => vouch(keys), true),
      element('small', { role: 'status', key: 'said' },
        state.busy || state.said || (!why && able.length > 0 && 'Your passkey’s prompt won’t show these details.')));
  }

  // vouch signs, and has the service keep the signature for the next person. The last one settles it.
  async function vouch(keys) {
    const { draft } = /** @type {{draft: Draft}} */ (state);
    await act('Waiting for your passkey…', async () => {
      const { key, signature } = await sign(resolutions, fromBase64(draft.envelope.payload), keys, context.signal);
      const envelope = { ...draft.envelope, signatures: [...draft.envelope.signatures, { keyid: key, sig: signature }] };
      const kept = await post(`/v1/recovery/${nonce}/signatures`, { envelope: base64(bytesOf(canonical(envelope))) });
      Object.assign(state, { draft: await draftOf(JSON.parse(atob(kept.envelope)), nonce), own: true, hasSigned: true });
      state.said = kept.missing ? signedText(kept) : '';
    });
    if (context.signal.aborted || !item) return;

    const stored = storedOf(state.draft); // if the answer was lost, the signature may be on record anyway
    if (state.said && stored?.signed_by.includes(me)) state.said = stored.missing ? signedText(stored) : '';
    if (!state.said && missingFor(state.draft) === 0) await handIn();
    else draw();
  }

  async function handIn() {
    await act('Settling it…', async () => {
      const body = { envelope: base64(bytesOf(canonical(/** @type {Draft} */ (state.draft).envelope))) };
      for (let tries = 0; ; tries++) {
        try {
          state.settled = await post(`/v1/recovery/${nonce}/resolve`, body);
          return;
        } catch (thrown) {
          const problem = /** @type {Failure} */ (thrown);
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
    } catch (thrown) {
      const problem = /** @type {Failure} */ (thrown);
      if (context.signal.aborted) return;
      const lost = problem.status === 0 || problem.status >= 500;
      state.said = (lost ? 'Try again: it can’t be settled twice. ' : '') + textOf(problem);
      if (problem.status !== undefined) await context.look().catch(() => {}); // the view follows the record, and tries again
    }
    state.busy = '';
    draw();
  }
}

const signedText = ({ may_sign: next }) => `Your signature is on record. ${listText(next, 'or')} can sign next.`;

function ignoreNotFound(problem) {
  if (problem.status !== 404) throw problem;
}

// draftOf reads a resolution from the exact bytes that are signed.
async function draftOf(envelope, nonce) {
  const payload = fromBase64(envelope.payload), said = readResolution(payload);
  if (said.nonce !== nonce) {
    throw Object.assign(new Error('The resolution is about another operation.'), { status: 400 });
  }
  return { envelope, said, digest: hex(await sha256(payload)) };
}

// signersOf names the people whose keys have signed, as the signatures claim.
const signersOf = ({ signatures }, policy) =>
  [...new Set(signatures.map(s => policy.keys.find(k => k.fingerprint === s.keyid)?.person ?? 'a person without a known key'))];
