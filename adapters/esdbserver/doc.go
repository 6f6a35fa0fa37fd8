// Package esdbserver serves a ledger over EventStoreDB's gRPC protocol, so that any EventStoreDB or
// KurrentDB client, in any language, can read it and subscribe to it. [New] makes a [Server] for an
// event store, and [Server.Serve] accepts connections.
//
// A server without a [Writer] is read-only: it answers every append, delete and tombstone with the
// protocol's access-denied error. The server beside the service must be read-only, because only the
// engine may write to the ledger of operations. A writable server needs a store of its own.
//
// The server implements ServerFeatures, Streams (Read with catch-up subscriptions and, if writable,
// Append, Delete and Tombstone), and Gossip for a single member. It doesn't advertise BatchAppend,
// so clients fall back to Append, and it answers persistent subscriptions with UNIMPLEMENTED. It
// serves the streams $ce-… and $et-… as a view, and rejects those of other projections with
// INVALID_ARGUMENT. It serves KurrentDB's indexes $idx-ce-… and $idx-et-… as filters.
//
// What the protocol has and the event store lacks is stored as ordinary events, and applied by reads:
//
//   - The metadata of stream x is the newest event of stream $$x. A soft delete appends metadata
//     whose $tb, the first visible revision, is above every revision. No event is removed.
//   - A tombstone is an event of type $streamDeleted at the end of its stream. Clients see it as
//     revision 2^63-1.
//   - [StoredType] marks the type of events whose content is not JSON. Data and metadata are never
//     changed.
//
// The store limits the events of one append to [eventstore.MaxAppendEvents]. A longer append is
// written in parts: readers may see the first part before the last. After a crash between two
// parts, repeating the append completes it. Shorter appends are atomic.
//
// The server collects nothing at startup: the newest event of a stream, and that of its metadata,
// hold the stream's state. So the time to start doesn't depend on the size of the ledger.
//
// A slow subscriber delays neither appends nor other subscribers. One that was live and then lags far
// behind receives fell_behind, and caught_up later.
//
// All users have the same rights: with a password, a client may do everything that the server
// offers, and without one, nothing. Access lists in stream metadata are stored but not enforced. A
// server without users doesn't authenticate, so it belongs on a loopback address or a protected
// network.
package esdbserver
