// Package feature knows what a ledger can hold that older versions of the program can't read.
//
// Versions before Since refuse a policy with an unknown member or value, and then do nothing at all. They also refuse an
// op with an unknown member or event, and leave it alone. They ignore unknown streams, so those aren't features.
//
// A feature is recorded when it is first used. [Store] checks each event before it is appended. If the event brings a
// new feature, Store notifies people, and records the feature in the stream [Stream].
//
// # What older versions do
//
// They leave unreadable requests alone, list unreadable ops as corrupt, and may refuse the destructive calls of a client whose
// stream they can't read. They make no further seals or records of changes if they predate those. For guests that wait, they
// differ:
//   - bae2c91f and 338f3d93 neither destroy nor keep a guest whose stream they can't read.
//   - 7bebeb9 ignores that stream, and with it keeps, moved days and stranded guests. A kept guest's request stays void, but an
//     approved request runs on the day in its document.
//   - b937523 leaves a guest in the recycle bin, and runs a request for a later day even if the guest was used since.
package feature
