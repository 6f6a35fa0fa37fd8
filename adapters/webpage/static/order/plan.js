// The list of what would be lost. An order holds only its digest, so the page computes the digest
// again from the list that it shows to a signer.

import { bytesOf, hex, sha256 } from './bytes.js';
import { compare } from './text.js';

// lostItems extracts the members that the digest covers from the service's list. It throws if the list is malformed.
export function lostItems(items) {
  return items.map(({ kind, name, size, made }) => {
    const time = made === undefined ? 0 : Date.parse(made) / 1000;
    const named = typeof kind === 'string' && typeof name === 'string';
    const validSize = size === undefined || Number.isSafeInteger(size);
    if (!named || !validSize || !Number.isSafeInteger(time)) throw new Error('the service’s list of what would be lost is malformed');
    return { kind, name, ...(size !== undefined && { size }), ...(time !== 0 && { time }) };
  });
}

// planDigest is over class, target and what is lost. A guest's node is left out: it migrates, and
// the order follows it.
export async function planDigest(order, lost) {
  const { node, guest, volume, pool, disk } = order.target;
  const target = {
    ...(!guest && { node }), ...(guest && { guest }), ...(volume && { volume }), ...(pool && { pool }), ...(disk && { disk }),
  };
  const sorted = [...lost].sort(compareItems);
  const once = sorted.filter((item, i) => i === 0 || compareItems(sorted[i - 1], item) !== 0);
  return hex(await sha256(bytesOf(JSON.stringify({ class: order.class, target, takes_away: once }))));
}

function compareItems(a, b) {
  const byName = compare(a.kind, b.kind) || compare(a.name, b.name);
  const byTime = (a.time ?? 0) - (b.time ?? 0);
  const bySize = (a.size ?? -1) - (b.size ?? -1);
  return byName || byTime || bySize;
}
