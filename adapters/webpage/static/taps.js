// Makes a second tap harmless in every view. A result, a dialog or the next view can put any control where the reader has just tapped.

const doubleTap = 2_000; // ms. People also tap again when the first tap seems to do nothing.
const fingertip = 32; // px

/** @type {{box: DOMRect, x: number, y: number, at: number} | undefined} until the pointer leaves that spot */
let tap;

/** @type {{button?: Element}} The button whose result the reader is waiting for, until they go on to something else. */
export const pressed = {};

/**
 * isAtTap never includes a neighbour of the tapped control, so a tap on another button works at once.
 * @param {MouseEvent} event
 */
const isAtTap = ({ clientX: x, clientY: y }) => tap && Math.hypot(x - tap.x, y - tap.y) < fingertip &&
  x >= tap.box.left && x <= tap.box.right && y >= tap.box.top && y <= tap.box.bottom;

/** @param {MouseEvent} event */
function noteClick(event) {
  const isTap = event.detail > 0; // a key's click has no count
  if (isTap && tap && isAtTap(event) && event.timeStamp - tap.at < doubleTap) {
    event.preventDefault();
    event.stopImmediatePropagation();
    return;
  }

  const button = /** @type {Element} */ (event.target).closest('button, a.button') ?? undefined;
  pressed.button = button;
  if (!(button instanceof HTMLElement)) return;

  if (isTap) tap = { box: button.getBoundingClientRect(), x: event.clientX, y: event.clientY, at: event.timeStamp };
  button.focus({ preventScroll: true }); // Safari doesn't focus a button that is tapped
}

export function watchTaps() {
  addEventListener('click', noteClick, { capture: true });
  addEventListener('pointermove', event => { if (!isAtTap(event)) tap = undefined; });
  addEventListener('keydown', event => { if (event.key === 'Tab') pressed.button = undefined; });
  for (const scrolls of ['wheel', 'pointercancel']) addEventListener(scrolls, () => { pressed.button = undefined; });
}

/**
 * inPlace returns a new list in which some items keep their earlier position. Those that the new list lacks get the member `hasLeft`.
 * @template {{key: string}} Item
 * @param {Item[]} before
 * @param {Item[]} now
 * @param {(item: Item) => boolean} stays
 * @returns {(Item & {hasLeft?: boolean})[]}
 */
export function inPlace(before, now, stays) {
  const items = now.filter(item => !before.some(old => old.key === item.key && stays(old)));
  for (const [i, old] of before.entries()) {
    if (stays(old)) items.splice(i, 0, now.find(item => item.key === old.key) ?? { ...old, hasLeft: true });
  }
  return items;
}
