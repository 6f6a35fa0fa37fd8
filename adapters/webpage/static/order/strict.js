// Reads signed JSON from its exact bytes, and refuses whatever two readers could understand
// differently.

import { bytesOf, same } from './bytes.js';

// A Malformed error says which member of a document is wrong, and how.
export class Malformed extends Error {
  constructor(field, why) {
    super(`${field}: ${why}`);
    this.field = field;
  }
}

// read parses bytes that are the canonical JSON (RFC 8785) of a value of this shape. It rejects
// everything else: members that are repeated or out of order, white space, other escapes, and
// numbers that JavaScript can't represent.
export function read(what, bytes, shape) {
  let value;
  try {
    value = JSON.parse(new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes));
  } catch {
    throw new Malformed(what, 'not valid JSON in UTF-8');
  }
  fit('', value, shape, what);
  if (!same(bytesOf(canonical(value)), bytes)) throw new Malformed(what, 'not in the canonical form of RFC 8785');
  return value;
}

// Shapes: an object whose names end in ? where the member may be left out, a list of one
// shape, or one of these.
export const text = value => (typeof value === 'string' && value !== '') || 'text is required';
export const whole = value => Number.isSafeInteger(value) || 'a whole number is required';
export const truth = value => typeof value === 'boolean' || 'true or false is required';

function fit(field, value, shape, what) {
  const at = field || what;
  if (typeof shape === 'function') {
    const fits = shape(value);
    if (fits !== true) throw new Malformed(at, fits);
    return;
  }
  if (Array.isArray(shape)) {
    if (!Array.isArray(value)) throw new Malformed(at, 'a list is required');
    value.forEach((item, i) => fit(`${at}[${i}]`, item, shape[0], what));
    return;
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw new Malformed(at, 'an object is required');
  const inside = name => field ? `${field}.${name}` : name;
  for (const name of Object.keys(value)) {
    if (!Object.hasOwn(shape, name) && !Object.hasOwn(shape, `${name}?`)) {
      throw new Malformed(inside(name), 'this page does not know what that means');
    }
  }
  for (const [name, of] of Object.entries(shape)) {
    const plain = name.replace('?', '');
    if (Object.hasOwn(value, plain)) fit(inside(plain), value[plain], of, what);
    else if (plain === name) throw new Malformed(inside(plain), 'missing');
  }
}

// canonical encodes a value as in RFC 8785, which writes numbers and strings like JSON.stringify.
export function canonical(value) {
  if (Array.isArray(value)) return `[${value.map(canonical).join(',')}]`;
  if (typeof value !== 'object') return JSON.stringify(value);
  return `{${Object.keys(value).sort().map(name => `${JSON.stringify(name)}:${canonical(value[name])}`).join(',')}}`;
}
