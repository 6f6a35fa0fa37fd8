// Remembers where the reader was in each entry of the browser's history, and what they had unfolded and typed.
// That also survives a reload.

/** @typedef {{scroll: number, unfolded: string[]}} Place */

const prefix = 'writ-place-';

/**
 * foldsIn returns a view's folds by names that stay the same when it is drawn again.
 * @param {Element} view
 * @returns {Map<string, HTMLDetailsElement>}
 */
function foldsIn(view) {
  const folds = new Map();
  for (const fold of view.querySelectorAll('details')) {
    let name = '';
    for (let at = /** @type {any} */ (fold); at !== view; at = at.parentNode) name += `${at.key ?? ''}/`;
    while (folds.has(name)) name += '+';
    folds.set(name, fold);
  }
  return folds;
}

/**
 * @param {number} visit names the entry of the history
 * @param {Element} view
 * @param {object} typed
 */
export function rememberPlace(visit, view, typed) {
  const unfolded = [...foldsIn(view)].filter(([, fold]) => fold.open).map(([name]) => name);
  sessionStorage.setItem(prefix + visit, JSON.stringify({ scroll: scrollY, unfolded, typed }));
}

/**
 * typedAt returns what the reader had typed in an entry of the history.
 * @param {number} visit
 * @returns {object}
 */
export const typedAt = visit => JSON.parse(sessionStorage.getItem(prefix + visit) ?? '{}').typed ?? {};

/**
 * returnToPlace unfolds and scrolls. Some parts of a view arrive late, so it goes on until it is done, or the reader takes over.
 * @param {number} visit
 * @param {Element} view
 * @param {AbortSignal} signal ends with the view
 */
export function returnToPlace(visit, view, signal) {
  /** @type {Place} */
  const { scroll, unfolded } = JSON.parse(sessionStorage.getItem(prefix + visit) ?? '{"scroll": 0, "unfolded": []}');
  const missing = new Set(unfolded);
  const growth = new ResizeObserver(restore), stop = () => growth.disconnect();

  function restore() {
    for (const [name, fold] of foldsIn(view)) {
      if (missing.delete(name)) fold.open = true;
    }
    scrollTo(0, scroll);
    if (missing.size === 0 && scrollY >= scroll - 1) stop();
  }

  growth.observe(view);
  signal.addEventListener('abort', stop);
  for (const input of ['pointerdown', 'keydown', 'wheel']) addEventListener(input, stop, { once: true, signal });
  restore();
}
