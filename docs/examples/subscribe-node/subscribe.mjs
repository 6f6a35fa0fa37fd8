// Follows the ops of a ledger with the KurrentDB client for Node, and shows
// what every subscriber needs: a checkpoint, a filter, and going on by itself
// after the subscription was dropped.
//
//   SUBSCRIBE_TO='kurrentdb://reader:secret@writ.example:2113?tlsCAFile=ca.crt' \
//     node subscribe.mjs ops.checkpoint [op-,outside,ledger]
//
// With --request NONCE it follows one request instead, from the click to the end.
//
// The connection string comes from the environment because it may hold a
// password, and everybody on a machine can read the arguments of its programs.
//
// Each event is delivered at least once: the checkpoint is stored after the
// event was handled, so an event whose handling was cut off comes again. After
// a restore of the ledger, all events may come again. A program that acts on
// events must skip the ids that it knows, because VMIDs are reused.
import { closeSync, existsSync, fsyncSync, openSync, readFileSync, renameSync, rmSync, writeSync } from "node:fs";
import { setTimeout as wait } from "node:timers/promises";
import { parseArgs } from "node:util";
import { AccessDeniedError, BACKWARDS, KurrentDBClient, START, excludeSystemEvents, streamNameFilter } from "@kurrent/kurrentdb-client";

const minPause = 500; // milliseconds before the first try to subscribe again
const maxPause = 30_000;

const { values, positionals } = parseArgs({ options: { request: { type: "string" } }, allowPositionals: true });
const [file, prefixes = "op-,outside,ledger"] = positionals;
const nonce = values.request;
if (!file) {
  console.error("usage: node subscribe.mjs [--request NONCE] CHECKPOINT-FILE [STREAM-PREFIX,...]");
  process.exit(2);
}
// The shortened nonces of lists and messages would match no event.
if (nonce !== undefined && !/^[0-9a-f]{32,}$/.test(nonce)) {
  console.error("--request needs the whole nonce, with at least 32 digits");
  process.exit(2);
}

// A request's events are in several streams, and servers can't filter by content.
// So the server sends all events, and wanted() picks those of the request.
function filter() {
  return nonce ? excludeSystemEvents() : streamNameFilter({ prefixes: prefixes.split(",") });
}

function wanted({ type, data, metadata }) {
  return !nonce || type === "RollbackAccepted" || [data?.nonce, data?.request, metadata?.$correlationId].includes(nonce);
}

const stop = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => stop.abort());

/** @typedef {{commit: bigint, prepare: bigint}} Position */
/** @typedef {{position: Position, id?: string}} LastEvent Older files have no id. */

/**
 * load returns the last event that was handled. A position alone isn't enough:
 * after a restore, or in another store, it belongs to another event.
 * @returns {LastEvent | undefined}
 */
function load() {
  if (!existsSync(file)) return undefined;
  const [, commit, prepare, id] = readFileSync(file, "utf8").match(/^(\d+)\/(\d+)\n(?:(\S+)\n)?$/) ?? [];
  if (!commit) throw new Error(`checkpoint ${file}: no position in it`);
  return { position: { commit: BigInt(commit), prepare: BigInt(prepare) }, id };
}

/**
 * resume returns where to subscribe: after the last event if this ledger has it
 * at the same position, and otherwise at the start.
 * @param {LastEvent | undefined} last
 */
async function resume(last) {
  if (!last) return START;

  const found = await eventAt(last.position);
  if (found && !last.id) {
    console.error(`checkpoint ${file} has no event id yet: delete it if the ledger was restored or replaced`);
    return last.position;
  }
  if (found && found.id === last.id) return last.position;

  console.error("starting again from the beginning: this ledger doesn't have the checkpoint's event at its position");
  rmSync(file);
  return START;
}

/**
 * eventAt returns the event at a position, if there is one.
 *
 * A database rejects a position at which no event begins, with an error that
 * looks like an outage. So if it serves its first event, and then fails at the
 * position again, there is none. A wrong guess only repeats events.
 * @param {Position} position
 */
async function eventAt(position) {
  try {
    return await readOne(position);
  } catch {
    await readOne(START);
    return readOne(position).catch(() => undefined);
  }
}

/**
 * readOne returns the first event from a position on, or nothing at the ledger's end.
 * @param {Position | typeof START} fromPosition
 */
async function readOne(fromPosition) {
  for await (const { event } of client.readAll({ fromPosition, maxCount: 1 })) return event;
}

/**
 * store replaces the last event atomically.
 * @param {LastEvent} event
 */
function store({ position: { commit, prepare }, id }) {
  const f = openSync(`${file}.new`, "w", 0o600);
  try {
    writeSync(f, `${commit}/${prepare}\n${id}\n`);
    fsyncSync(f);
  } finally {
    closeSync(f);
  }
  renameSync(`${file}.new`, file);
}

// handle is where the work of a subscriber goes. If it throws, the event comes
// again.
async function handle(event, position) {
  console.log(`event ${position.commit} ${event.streamId}@${event.revision} ${event.type}`);
  if (event.type === "RollbackAccepted") {
    console.log("  the ledger was restored: open orders are void, and the successes that you have seen stay true");
  }

  const destroyed = await describeDestroy(event);
  if (destroyed) console.log(`  ${destroyed}`);
}

// describeDestroy says which guest was destroyed, at whose request and with whose approval.
async function describeDestroy({ type, data, streamId, revision }) {
  const vmid = data?.target?.guest?.vmid;
  if (vmid && type === "DestroyedOutside") {
    // It may be missing without a task, or the task may have failed.
    const fate = data.upid && !data.failed ? "was destroyed" : "may have been destroyed";
    const byWrit = data.expected && /!w-[0-9a-f]{40}-\d+$/.test(data.user);
    if (byWrit) return `${data.name || "a guest"} (${vmid}) ${fate} by an attempt that this ledger has lost`;
    return `${data.name || "a guest"} (${vmid}) ${fate} outside writ by ${data.user || "an unknown user"}, without approval`;
  }
  if (type !== "OpSucceeded" || data.class !== "guest-destroy") return;
  // The attempt's start may be older than the checkpoint, so read it from the op's stream.
  const events = client.readStream(streamId, { direction: BACKWARDS, fromRevision: revision });
  for await (const { event: start } of /** @type {AsyncIterable<{event: {type: string, data: any}}>} */ (events)) {
    if (start.type !== "OpStarted") continue;
    const { envelope, facts, signers, standing } = start.data;
    const decode = text => JSON.parse(Buffer.from(text, "base64").toString());
    const approval = `${standing ? "under a standing order of" : "approved by"} ${signers.map(s => s.person).join(", ")}`;
    return `${facts.name || "a guest"} (${vmid}) was destroyed at the request of ${decode(decode(envelope).payload).requested_by}, ${approval}`;
  }
}

// subscribe follows once, until the subscription is dropped: then it throws, or
// returns. It reports by came() that something came.
async function subscribe(client, fromPosition, came) {
  const subscription = client.subscribeToAll({
    fromPosition, // exclusive: what comes is behind it
    // Don't store the positions of checkpointReached. They have no id, so a restore would go unnoticed.
    filter: filter(),
  });
  subscription.on("caughtUp", () => subscription.push({ told: "caught up" }));
  subscription.on("fellBehind", () => subscription.push({ told: "fell behind" }));
  const leave = () => subscription.unsubscribe().finally(() => subscription.destroy());
  stop.signal.addEventListener("abort", leave, { once: true });
  try {
    // This throws when the subscription is dropped. Without for await, an unhandled error event ends the process.
    for await (const m of subscription) {
      if (m.told) {
        console.log(m.told);
      } else {
        const event = m.link ?? m.event;
        if (wanted(event)) {
          await handle(event, event.position);
          store(event);
        }
      }
      came();
    }
  } finally {
    stop.signal.removeEventListener("abort", leave);
  }
}

const client = KurrentDBClient.connectionString(process.env.SUBSCRIBE_TO ?? "");
for (let pause = minPause; !stop.signal.aborted; pause = Math.min(2 * pause, maxPause)) {
  const last = load();
  let dropped = new Error("the server ended the subscription");
  try {
    const from = await resume(last);
    if (stop.signal.aborted) break;
    await subscribe(client, from, () => (pause = minPause));
  } catch (err) {
    dropped = /** @type {Error} */ (err);
  }
  if (stop.signal.aborted) break;
  // A wrong user or password, or no right to read: trying again is of no use until
  // a person has done something.
  if (dropped instanceof AccessDeniedError) {
    console.error(`access denied: check the user and the password in SUBSCRIBE_TO (${dropped.message})`);
    process.exitCode = 1;
    break;
  }
  console.error(`dropped: ${dropped.message}; trying again in ${pause} ms`);
  await wait(pause, undefined, { signal: stop.signal }).catch(() => {});
}
await client.dispose();
