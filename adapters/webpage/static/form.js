// The fields of a form. Each shows what the reader has typed, so the form can be built again after Back or a reload.

import { element } from './element.js';

/** @typedef {Record<string, any>} Typed by the name of a field */

const another = '*'; // no name of a volume or storage

/**
 * noteInput stores what the reader has entered in a field.
 * @param {Typed} typed
 * @param {{target: HTMLInputElement}} event
 */
export function noteInput(typed, { target }) {
  typed[target.name] = target.type === 'checkbox' ? target.checked : target.value;
}

/**
 * valueIn returns the text of a field, or what the reader has chosen from its offers.
 * @param {FormData} form
 * @param {string} name
 */
export function valueIn(form, name) {
  const value = String(form.get(name) ?? form.get(offersOf(name)) ?? '').trim();
  return value === another ? '' : value;
}

/** @param {string} name of a field with offers. Their list has a name of its own. */
export const offersOf = name => `${name} offers`;

/**
 * labelIn returns what a form calls a field; undefined if it has no such field.
 * @param {HTMLFormElement} form
 * @param {string} name
 */
export function labelIn(form, name) {
  const control = form.querySelector(`[name="${name}"], [name="${offersOf(name)}"]`);
  const texts = [...control?.closest('label')?.childNodes ?? []].filter(node => node instanceof Text);
  return texts[0]?.data.trim();
}

/**
 * fieldsOf returns the functions that make fields.
 * @param {Typed} typed
 */
export function fieldsOf(typed) {
  /**
   * @param {string} name
   * @param {string} label
   * @param {Element} control
   * @param {string} [hint]
   */
  const field = (name, label, control, hint) =>
    element('label', { key: name }, label, control, hint && element('span', { class: 'hint' }, hint));

  /**
   * @param {string} name
   * @param {string} label
   * @param {{hint?: string} & Record<string, unknown>} [about] the rest are attributes
   */
  const text = (name, label, { hint, ...attributes } = {}) =>
    field(name, label, element('input', { name, value: typed[name], autocomplete: 'off', autocapitalize: 'off', ...attributes }), hint);

  /**
   * @param {string} name
   * @param {string} label
   * @param {string[][]} options values with their texts
   * @param {{hint?: string, required?: boolean}} [about]
   */
  const select = (name, label, options, { hint, required } = {}) => field(name, label,
    element('select', { name, required },
      options.map(([value, text]) => element('option', { value, key: `option ${value}`, selected: typed[name] === value }, text))),
    hint);

  /**
   * @param {string} name
   * @param {string} label
   */
  const tick = (name, label) => element('label', { class: 'choice', key: name },
    element('input', { type: 'checkbox', name, value: 'true', checked: Boolean(typed[name]) }), ` ${label}`);

  /**
   * offer lets the reader choose a value, or type another. Without offers, it is a plain field.
   * @param {string} name
   * @param {string} label
   * @param {string[][]} offers values with their texts
   * @param {{hint?: string, required?: boolean, none: string, other: string}} about `none` and `other` are the first and last options
   */
  function offer(name, label, offers, { hint, required, none, other }) {
    if (offers.length === 0) return text(name, label, { hint, required });

    const list = offersOf(name);
    if (typed[name]) typed[list] ??= another; // the reader was faster than the offers
    const isTyping = typed[list] === another;
    return [
      select(list, label, [['', none], ...offers, [another, `${other}…`]], { required, hint: isTyping ? '' : hint }),
      isTyping && text(name, other, { hint, required: true }),
    ];
  }

  return { text, select, tick, offer };
}
