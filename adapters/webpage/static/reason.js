// The field for a person's reason. It rejects what the service would, before anything is sent or signed.

import { element, renew } from './element.js';
import { bytesOf } from './order/bytes.js';
import { tidyReason } from './order/text.js';

const maxBytes = 1024;

/**
 * @param {string} reason as it would be recorded
 * @param {boolean} required
 */
function faultOf(reason, required) {
  if (required && reason === '') return 'Enter a reason.';
  return bytesOf(reason).length > maxBytes ? 'This reason is too long. Shorten it.' : '';
}

/**
 * reasonField makes the field. What the reader types stays in `draft`, so it survives if the form is gone for a while.
 * @param {{reason?: string}} draft
 * @param {{label?: string, name?: string, hint?: string, required?: boolean, isSigned?: boolean}} [about] a signed reason loses
 *   its invisible characters, so the field shows the result
 */
export function reasonField(draft, { label = 'Reason', name = 'reason', hint = '', required = true, isSigned = true } = {}) {
  const recorded = () => isSigned ? tidyReason(draft.reason ?? '') : (draft.reason ?? '').trim();

  function hintText() {
    const isChanged = recorded() !== (draft.reason ?? '').trim();
    return isChanged ? `Signed text can’t have invisible characters, so it will read: “${recorded()}”` : hint;
  }

  /** @param {{target: HTMLInputElement}} event */
  function oninput({ target }) {
    draft.reason = target.value;
    target.setCustomValidity(faultOf(recorded(), required));
    renew(/** @type {Element} */ (target.nextElementSibling), hintText());
  }

  return element('label', { key: name }, label,
    element('input', { name, value: draft.reason, required, maxlength: maxBytes, autocomplete: 'off', oninput }),
    element('span', { class: 'hint' }, hintText()));
}
