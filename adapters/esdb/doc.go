// Package esdb keeps a ledger in an EventStoreDB (KurrentDB) node or cluster. [Create] creates a ledger,
// and [Open] opens it. Several processes may open the same ledger.
//
// # The official client
//
// The package uses the connection string parser and the gRPC stubs of
// github.com/EventStore/EventStore-Client-Go/v4, but not its client type, which can't be made safe. That
// client creates its own connection and accepts no interceptor, so callers can't check replies first. On
// unexpected replies it exits the process (an event without a time), panics (a deleted stream without a
// name) or reports success (an empty answer to an append). After an outage of a second it gives up for
// good, and callers that are waiting at that moment block forever, whatever their contexts say. Each of
// these can lose an operation or hang its caller. This package therefore makes the calls itself: each has
// a timeout and ends with its context, and each reply is checked. These faults are those of version 4.2.0. Its
// successor, KurrentDB-Client-Go 1.4.2, only fixes the blocking.
//
// # Connections
//
// Appends and short reads share one connection ([nodeConn]). Subscriptions use others, with some dozens on
// each ([connPool]). gRPC must not redial a connection: when one ends, the package dials a new
// one, and before any call uses it, the node must lead and must return the record of this ledger, with its
// id and store. Otherwise an append that expects no stream could end up in another ledger that has the
// same address after an outage. The package reconnects for as long as there are callers, with a backoff of
// up to two seconds.
//
// Every call requires the leader, because followers lag, and reads must include every acknowledged append.
//
// # Outcomes
//
// An append is rejected only if the server reports a wrong expected revision. It succeeded only if the
// answer has the right revision and a position or, without a position, if a read returns exactly these
// events. After any other answer the outcome is unknown, and the caller repeats the append. That is safe
// because every append has event ids and an exact expected revision: the server compares the ids at that
// revision, however old the events are. It never compares the content, so ids must be derived from it.
//
// The package retries reads until their timeout, unless the caller asks for [eventstore.FailFast].
// Subscriptions resume after the last delivered event until their context ends.
//
// # Requirements
//
// The package needs EventStoreDB 23.10 or later, and a database of its own: readers without a filter also
// receive events of other streams. The account must be allowed to read $all and to write streams, as
// administrators are. No other account may write, delete, or set metadata. A stream that was deleted or
// truncated, by a person or by $maxAge, $maxCount or $tb, is reported as corrupt as soon as that shows:
// when its first readable event is not revision 0, or when its first append returns another revision.
//
// The first event of the stream [LedgerStream] is the ledger's own record. In a copy, the second says that
// it is finished. ReadAll, Subscribe and ReadStream hide this stream, and appends to it are rejected.
package esdb
