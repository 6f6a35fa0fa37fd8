// What texts may be in an order: the same rules as the service's, so that nothing can be
// signed here that it would refuse, or that shows as something else than it is.

import { bytesOf } from './bytes.js';

// Characters that steer a terminal, change the direction of text or can't be seen.
const deceptive = [
  [0x0000, 0x001f], [0x007f, 0x009f], // controls
  [0x00ad, 0x00ad], // soft hyphen
  [0x034f, 0x034f], [0x061c, 0x061c], // grapheme joiner, Arabic letter mark
  [0x115f, 0x1160], [0x3164, 0x3164], [0xffa0, 0xffa0], // Hangul fillers
  [0x17b4, 0x17b5], [0x180b, 0x180f], // Khmer and Mongolian invisibles
  [0x200b, 0x200f], [0x2028, 0x202e], // zero width, line ends, embedding
  [0x2800, 0x2800], // blank Braille pattern
  [0x2060, 0x206f], // invisible operators, isolates
  [0xd800, 0xf8ff], // surrogates, private use
  [0xfdd0, 0xfdef], // noncharacters
  [0xfe00, 0xfe0f], [0xfeff, 0xfeff], // variation selectors, byte order mark
  [0xfff0, 0xffff], // annotation, replacement character, noncharacters
  [0x1bca0, 0x1bca3], [0x1d173, 0x1d17a], // shorthand and musical controls
  [0xe0000, 0x10ffff], // tags, variation selectors, private use
];

function isDeceptive(character) {
  const c = character.codePointAt(0);
  return (c & 0xfffe) === 0xfffe || deceptive.some(([first, last]) => first <= c && c <= last);
}

// In these places, a joiner or a variation selector changes what people see, so it hides nothing.
const picture = /\p{Extended_Pictographic}(?:\ufe0f|\p{Emoji_Modifier})?/u.source;
const keycap = /[#*0-9]\ufe0f\u20e3/u.source;
const arabicLetter = /[\u0620-\u064a\u066e-\u06d3]/u.source;
const sign = new RegExp(`(${picture}(?:\u200d${picture})*|${keycap}|${arabicLetter}\u200c(?=${arabicLetter}))|[^ -~]`, 'gu');

// visible makes text from outside an order safe to show: it replaces each deceptive character by
// its code point, except within an emoji or a Persian word.
export const visible = text => String(text).replace(sign, (found, isWhole) => !isWhole && isDeceptive(found) ? codePoint(found) : found);

const codePoint = c => `⟨U+${c.codePointAt(0).toString(16).toUpperCase().padStart(4, '0')}⟩`;

// isText reports whether a text can be shown as it is.
export function isText(text, maxBytes = 512) {
  if (text === '' || bytesOf(text).length > maxBytes) return false;
  return text.trim() === text && !Array.from(text).some(isDeceptive);
}

/**
 * tidyReason joins the lines of a typed reason, drops invisible marks and trims the ends, as signedop.TidyReason does.
 * @param {string} typed
 */
export function tidyReason(typed) {
  const line = typed.replace(/ *(?:[\t-\r\u0085\u2028\u2029] *)+/g, ' ');
  return Array.from(line).filter(c => !isDeceptive(c) || /[\p{Cc}\p{Co}\ufffd]/u.test(c)).join('').trim();
}

const matches = pattern => text => pattern.test(text);

export const isName = matches(/^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$/);
export const isNonce = matches(/^([0-9a-f]{2}){16,64}$/);
export const isUUID = matches(/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/);
export const isMAC = matches(/^[0-9A-F]{2}(:[0-9A-F]{2}){5}$/);
export const isHex = digits => matches(new RegExp(`^[0-9a-f]{${digits}}$`));

export const isNode = matches(/^[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?$/);
export const isStorage = matches(/^[A-Za-z][A-Za-z0-9._-]{0,98}[A-Za-z0-9]$/);
export const isSnapshot = text => /^[A-Za-z][A-Za-z0-9_-]{1,39}$/.test(text) && text !== 'current';
export const isDisk = text => text.length <= 64 && /^\/dev(\/[A-Za-z0-9]+)+$/.test(text);

export function isVolume(text) {
  const [storage, ...rest] = text.split(':');
  const name = rest.join(':');
  if (text.length > 255 || !isStorage(storage)) return false;
  const isFileName = part => !['', '.', '..'].includes(part);
  return /^[A-Za-z0-9._+=@:/-]+$/.test(name) && name.split('/').every(isFileName);
}

// isTime reports whether a text is a UTC time in whole seconds, in its canonical form.
export function isTime(text) {
  const at = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$/.test(text) ? new Date(text) : NaN;
  return !Number.isNaN(Number(at)) && /** @type {Date} */ (at).toISOString() === text.replace('Z', '.000Z') &&
    text > '0001-01-01T00:00:00Z';
}

// compare orders texts by their bytes in UTF-8, as the service does.
export function compare(a, b) {
  const x = bytesOf(a), y = bytesOf(b);
  for (let i = 0; i < x.length && i < y.length; i++) if (x[i] !== y[i]) return x[i] - y[i];
  return x.length - y.length;
}
