// The log of an operation's task. Each read is a call to Proxmox VE, so only an open, visible log is read.

import { textOf } from './api.js';
import { element } from './element.js';

const interval = 5_000; // ms between reads while the task is running

/** @typedef {{isOpen?: boolean, isReading?: boolean, readAt?: number, isFinal?: boolean, text?: string, problem?: string}} Log */

/**
 * isDue reports whether a log must be read now.
 * @param {Log} log
 * @param {boolean} isRunning whether its task is
 * @param {number} now
 */
export function isDue({ isOpen, isReading, readAt, isFinal }, isRunning, now) {
  if (!isOpen || isReading || isFinal) return false;
  return !isRunning || readAt === undefined || now - readAt >= interval;
}

/**
 * taskLog returns a function that shows the newest attempt's log, and reads it when it is due. It needs no timer, because the view
 * of a running operation is redrawn regularly.
 * @param {() => Promise<{lines: string[]}>} read
 * @param {() => void} draw shows the view
 * @returns {(op: {upid: string, state: string}) => Element}
 */
export function taskLog(read, draw) {
  /** @type {Map<string, Log>} by task, because each attempt has its own */
  const logs = new Map();

  /**
   * @param {Log} log
   * @param {boolean} isRunning
   */
  async function load(log, isRunning) {
    Object.assign(log, { isReading: true, readAt: Date.now(), isFinal: !isRunning });
    const result = await read().then(({ lines }) => ({ text: lines.join('\n'), problem: undefined }), error => ({ problem: textOf(error) }));

    Object.assign(log, result, { isReading: false });
    draw(); // this reads again if the task has ended meanwhile
  }

  return ({ upid, state }) => {
    const log = logs.get(upid) ?? {};
    logs.set(upid, log);

    const isRunning = state === 'task-running';
    if (!document.hidden && isDue(log, isRunning, Date.now())) load(log, isRunning);

    /** @param {{target: HTMLDetailsElement}} event */
    function ontoggle({ target }) {
      log.isOpen = target.open;
      if (log.problem) log.isFinal = false; // reopening tries again
      draw();
    }

    const empty = isRunning ? 'Proxmox VE has logged nothing yet.' : 'Proxmox VE logged nothing.';
    const text = log.text || (log.text === '' && !log.problem && empty);
    return element('details', { key: `log ${upid}`, ontoggle }, element('summary', {}, 'Task log'),
      text && element('p', {}, element('code', { class: 'command' }, text)),
      (log.problem || !text) && element('p', {}, log.problem ?? 'Asking Proxmox VE…'));
  };
}
