// Rebuilds writ's applied keys and recovery queue from its stream of events. It needs Node 20 or later, and no packages.
//
//   curl -sSN -H "Authorization: Bearer $WRIT_TOKEN" "$WRIT_URL/v1/events?streams=op-,obstacles-" | node views.mjs
//
// It prints both views as one line of JSON when it has caught up, and after each further event. The line also names the ops that need
// people, with the cause. It keeps everything in memory, so each run begins with the first event.

import { createInterface } from 'node:readline';

/**
 * @typedef {{attempt?: number, keyless?: boolean, effect?: string, void_at?: string, cause?: string, ends?: string}} Data
 * @typedef {{stream: string, type: string, data?: Data}} LedgerEvent
 * @typedef {{state: string, attempt?: number, keyless?: boolean, fenced?: boolean, obstacle?: Data}} Op
 */

/**
 * next returns an op after one more event.
 * @param {Op} op
 * @param {LedgerEvent} event
 * @returns {Op}
 */
function next(op, { type, data }) {
  if (!data || op.state === 'corrupt') return { ...op, state: 'corrupt' }; // the service can't read the event

  switch (type) {
    case 'OpStarted': return { state: 'started', attempt: data.attempt, keyless: data.keyless };
    case 'OpLaunching': return { ...op, state: 'launching' };
    case 'OpTaskRunning': return { ...op, state: 'task-running' };
    case 'OpFenced': return { ...op, fenced: Boolean(data.void_at) };
    case 'OpFenceReleased': return { ...op, fenced: false };
    case 'OpSucceeded': return { ...op, state: 'succeeded' };
    case 'OpFailed': return { ...op, state: data.effect === 'none' ? 'failed-clean' : 'failed' };
    case 'OpVoided': return { ...op, state: 'voided' };
    default: return op;
  }
}

/** @type {Map<string, Op>} by nonce */
const ops = new Map();

/**
 * @param {(op: Op) => boolean | undefined} isListed
 * @param {(op: Op) => string | undefined} [value]
 */
const list = (isListed, value = op => op.state) =>
  Object.fromEntries([...ops].filter(([, op]) => isListed(op)).map(([nonce, op]) => [nonce, value(op)]));

/** @param {Op} op */
const isInFlight = op => ['started', 'launching', 'task-running'].includes(op.state);

const views = () => ({
  applied: list(op => !op.keyless && ['succeeded', 'failed', 'voided', 'corrupt'].includes(op.state)),
  ops: list(op => isInFlight(op) || op.state === 'corrupt'),
  needs_people: list(op => isInFlight(op) && ['people', 'after-repair'].includes(op.obstacle?.ends ?? ''), op => op.obstacle?.cause),
  fenced: Object.keys(list(op => op.state === 'failed-clean' && op.fenced)),
});

let caughtUp = false;
for await (const line of createInterface({ input: process.stdin })) {
  caughtUp ||= line === 'event: caught-up';
  if (!line.startsWith('data: ')) continue;

  const event = JSON.parse(line.slice('data: '.length));
  if (event.stream?.startsWith('op-')) {
    const nonce = event.stream.slice('op-'.length);
    ops.set(nonce, next(ops.get(nonce) ?? { state: 'absent' }, event));
  }
  if (event.stream?.startsWith('obstacles-') && event.data?.attempt) { // a request's obstacles have no attempt
    const op = ops.get(event.data.nonce);
    if (op && op.attempt === event.data.attempt) op.obstacle = event.data;
  }
  if (caughtUp) console.log(JSON.stringify(views()));
}
