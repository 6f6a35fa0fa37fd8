// The events of an operation, as the API returns them.

import { element } from './element.js';

/**
 * @typedef {object} OpEvent
 * @property {number} revision
 * @property {string} type
 * @property {string} at
 * @property {{attempt?: number, effect?: string}} [data] missing if the event is unreadable
 */

/**
 * eventList returns a folded list, in which each event unfolds to its JSON.
 * @param {OpEvent[]} events
 */
export const eventList = events => element('details', { key: 'events', class: 'events' },
  element('summary', {}, 'Events'), events.map(eventRow));

/** @param {OpEvent} event */
const eventRow = ({ revision, type, at, data }) => element('details', { key: `event ${revision}` },
  element('summary', {},
    element('code', {}, element('span', { class: 'unseen' }, 'Revision '), revision),
    element('code', { class: 'type' }, type),
    element('code', {}, new Date(at).toISOString())),
  data ? element('code', { class: 'command' }, JSON.stringify(data, null, 2)) : element('p', {}, 'This event is unreadable.'));
