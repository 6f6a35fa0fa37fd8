// Follows $ce-op after the revision in its argument, and ends when the subscription is dropped.
import { KurrentDBClient, START } from "@kurrent/kurrentdb-client";

const client = KurrentDBClient.connectionString(process.env.SUBSCRIBE_TO);
const fromRevision = process.argv[2] === "start" ? START : BigInt(process.argv[2]);
try {
  for await (const { link, event } of client.subscribeToStream("$ce-op", { fromRevision, resolveLinkTos: true })) {
    console.log(`${link.revision} ${event.streamId}@${event.revision}`);
  }
} finally {
  process.exit(0);
}
