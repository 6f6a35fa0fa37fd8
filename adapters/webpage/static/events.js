// The events of an operation, as the API returns them.

import { element } from './element.js';

/**
 * @typedef {object} OpEvent
 * @property {number} revision
 * @property {string} type
 * @property {string} at
 * @property {{attempt?: number, agent?: string, epoch?: number, effect?: string}} [data] missing if the event is unreadable
 */

/**
 * eventList returns a function that shows a folded list, in which each event unfolds to its JSON.
 * @param {() => void} draw shows the view
 * @returns {(events: OpEvent[]) => Element}
 */
export function eventList(draw) {
  let said = '', byHand = false;

  /** @param {OpEvent[]} events */
  async function copy(events) {
    try {
      await navigator.clipboard.writeText(JSON.stringify(events, null, 2));
      said = `Copied up to revision ${events.at(-1)?.revision}.`;
    } catch { // browsers have no clipboard on plain HTTP
      said = 'The browser doesn’t allow that. Copy this text instead:';
      byHand = true;
    }
    draw();
  }

  return events => element('details', { key: 'events', class: 'events' },
    element('summary', {}, 'Events'), events.map(eventRow),
    element('p', { key: 'copy' }, element('button', { type: 'button', onclick: () => copy(events) }, 'Copy as JSON'), ' ',
      element('span', { role: 'status' }, said)),
    byHand && element('code', { class: 'command' }, JSON.stringify(events, null, 2)));
}

/** @param {OpEvent} event */
const eventRow = ({ revision, type, at, data }) => element('details', { key: `event ${revision}` },
  element('summary', {},
    element('code', {}, element('span', { class: 'unseen' }, 'Revision '), revision),
    element('code', { class: 'type' }, type),
    element('code', {}, new Date(at).toISOString())),
  data ? element('code', { class: 'command' }, JSON.stringify(data, null, 2)) : element('p', {}, 'This event is unreadable.'));
