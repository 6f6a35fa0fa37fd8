// Tells the same trouble of many guests once.

import { listText, targetText } from './words.js';

/** @typedef {{order: {nonce: string, class?: string, target: any, name?: string}, text: string}} Told */

/** @param {Told} told */
const nameOf = ({ order }) => targetText({ class: order.class, target: order.target, name: order.name });

/**
 * formOf returns a text without what names its guest or order, and without the ports of a connection.
 * @param {Told} told
 */
function formOf(told) {
  const { order: { nonce, target }, text } = told;
  return text
    .replaceAll(nameOf(told), '')
    .replaceAll(nonce.slice(0, 8), '')
    .replace(new RegExp(`\\b${target.guest?.vmid}\\b|:\\d+\\b`, 'g'), '');
}

/**
 * toldOnce returns the first of each group of texts that only differ in their guest, and adds the names of the others.
 * @param {Told[]} all
 * @param {number} [mostNames] more others than this are only counted
 * @returns {string[]}
 */
export function toldOnce(all, mostNames = Infinity) {
  /** @type {Map<string, Told[]>} */
  const groups = new Map();
  for (const told of all) groups.set(formOf(told), [...groups.get(formOf(told)) ?? [], told]);

  return [...groups.values()].map(([first, ...others]) => {
    if (others.length === 0) return first.text;
    if (others.length > mostNames) return `${first.text} The same goes for ${others.length} more.`;
    const count = others.length > 2 ? `${others.length} more: ` : '';
    return `${first.text} The same goes for ${count}${listText(others.map(nameOf))}.`;
  });
}
