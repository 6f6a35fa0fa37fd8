// Makes and updates the page's elements. Every string becomes text, never markup: nothing on the
// page parses a string as HTML, and the browser is told to refuse it. Characters that deceive, such
// as those that reverse the direction of text, are shown by their numbers.

import { visible } from './order/text.js';
import { pressed } from './taps.js';

/** @typedef {Node | string | number | false | null | undefined | unknown[]} Content a child of an element, or a list of children */

const drawn = new Set(['svg', 'use', 'path', 'rect', 'title', 'g', 'text']);

// element makes an element: element('a', {href: '#/ops', class: 'x'}, 'All ', count, ' operations').
// Attributes that are undefined, null or false are left out. A function is a listener, under a name
// such as onclick. `key` names an element among its siblings for renew. Children are nodes, strings,
// numbers and lists of them; undefined, null and false are left out.
export function element(tag, attributes = {}, ...children) {
  const made = drawn.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value === undefined || value === null || value === false) continue;
    if (name === 'key') made.key = String(value);
    else if (typeof value === 'function') (made.listeners ??= {})[name] = made[name] = value;
    else if (name === 'href' && !leadsHere(value)) throw new Error(`a link must lead to this service, not to ${value}`);
    else made.setAttribute(name, value === true ? '' : value);
  }
  made.append(...nodes(children));
  return made;
}

// icon draws a sign of index.html.
export const icon = (name, style = 'icon') => element('svg', { class: style, 'aria-hidden': 'true' },
  element('use', { href: `#${name}`, class: name === 'running' && 'turning' }));

// hostLink leads to the web interface of Proxmox VE, whose address the service has in its
// configuration: it is the only link that leaves the page.
export function hostLink(address, attributes, ...children) {
  const link = element('a', { rel: 'noreferrer', target: '_blank', ...attributes }, ...children);
  const { protocol, href } = new URL(address);
  if (protocol === 'https:' || protocol === 'http:') link.setAttribute('href', href);
  return link;
}

// Browsers read /\other.example as another host, too, so the browser's own parser decides.
const leadsHere = address => new URL(address, location.href).origin === location.origin;

const nodes = children => children.flat(Infinity).filter(c => c !== undefined && c !== null && c !== false)
  .map(c => c instanceof Node ? c : document.createTextNode(String(c).split('\n').map(visible).join('\n')));

// renew replaces the children of an element and keeps what is the same, so that focus, selection,
// scroll position and typed text survive, and nothing flickers.
export function renew(place, ...children) {
  const focused = document.activeElement === document.body ? busyButton : document.activeElement;
  const hadFocus = place.contains(focused);
  const before = new Map(messagesIn(place).map(message => [message, message.textContent]));
  const anchor = pressed.button?.closest('.rows .keep'), top = anchor?.getBoundingClientRect().top ?? 0;
  renewChildren(place, nodes(children));
  if (anchor?.isConnected) scrollBy(0, anchor.getBoundingClientRect().top - top); // it stays under the finger

  const bar = /** @type {HTMLElement | null} */ (document.querySelector(bars));
  document.documentElement.style.setProperty('--bar', `${bar?.offsetHeight ?? 0}px`);

  const newest = messagesIn(place).find(message => message.textContent !== before.get(message));
  if (pressed.button && newest?.closest('main') && !focused?.matches('input, select')) {
    focusOn(newest, true);
    return;
  }
  reveal(newest);
  if (!hadFocus || !(focused instanceof HTMLElement)) return;

  // Without the focus, people who use the keyboard would have to begin at the top of the page again.
  const isGone = !focused.isConnected || focused.matches('[hidden], [role=status]:empty');
  busyButton = !isGone && focused.matches(':disabled') ? focused : null;
  if (isGone) focusOn(place.querySelector('p[role=status]:not([hidden], :empty)') ?? place.querySelector('h1'), Boolean(pressed.button));
  else if (focused !== document.activeElement) focused.focus({ preventScroll: true }); // it was moved, or is enabled again
}

/** @type {Element | null} The button that lost the focus because it is disabled during its action. */
let busyButton = null;

const bars = '.tray, .beside .decide'; // they stay at the bottom of the screen

/**
 * focusOn moves the focus to a message or a headline.
 * @param {Element | null} target
 * @param {boolean} isAwaited whether the page may scroll to it
 */
export function focusOn(target, isAwaited) {
  if (!(target instanceof HTMLElement)) return;
  busyButton = null;
  target.tabIndex = -1;
  target.focus({ preventScroll: true });
  if (isAwaited) reveal(target);
}

/**
 * messagesIn returns the results and errors of the reader's actions.
 * @param {Element} place
 */
const messagesIn = place => [place, ...place.querySelectorAll('[role=status], p[role=alert]')]
  .filter(message => message.matches('[role]:not([hidden])') && message.textContent);

/**
 * reveal scrolls to an element, unless it is in view. On a phone, a result is often a screen away from its button.
 * @param {Element | null | undefined} target
 */
export function reveal(target) {
  if (!target?.isConnected) return;

  const box = target.closest('.messages'); // it scrolls, and may have earlier messages
  box?.scrollBy(0, target.getBoundingClientRect().top - box.getBoundingClientRect().top);

  const { left, top, bottom } = (box ?? target).getBoundingClientRect();
  const shows = (/** @type {number} */ y) => target.contains(document.elementFromPoint(left + 2, y));
  const isInBar = target.closest(bars) && top >= 0 && bottom <= innerHeight;
  if (!isInBar && !(shows(top + 2) && shows(bottom - 2))) (box ?? target).scrollIntoView({ block: 'nearest' });
}

function renewChildren(place, wanted) {
  const keys = new Set(wanted.map(n => n.key).filter(Boolean));
  const byKey = new Map();
  for (const old of [...place.childNodes]) {
    if (!old.key) continue;
    if (keys.has(old.key)) byKey.set(old.key, old);
    else old.remove();
  }
  let next = place.firstChild;
  for (const want of wanted) {
    let old = want.key ? byKey.get(want.key) : next;
    if (!old || old.key !== want.key || !alike(old, want)) {
      place.insertBefore(want, next);
      // An element without a key makes way. One with a key may be wanted further on.
      if (old && old === next && !old.key) { next = old.nextSibling; old.remove(); }
      continue;
    }
    if (old === next) next = next.nextSibling;
    else place.insertBefore(old, next);
    become(old, want);
  }
  while (next) { const gone = next; next = next.nextSibling; gone.remove(); }
}

const alike = (a, b) => a.nodeType === b.nodeType && a.nodeName === b.nodeName;

function become(old, want) {
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== want.data) old.data = want.data;
    return;
  }
  for (const { name, value } of want.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  for (const { name } of [...old.attributes]) {
    // The reader decides whether details are open. Without its tabindex, a headline or message would lose the focus.
    const stays = name === 'open' || (name === 'tabindex' && old === document.activeElement);
    if (!want.hasAttribute(name) && !stays) old.removeAttribute(name);
  }
  for (const name of Object.keys({ ...old.listeners, ...want.listeners })) old[name] = want.listeners?.[name] ?? null;
  old.listeners = want.listeners;
  renewChildren(old, [...want.childNodes]);
}
