// Package domain is the map of writ's rules. It has no code, and nothing below it does I/O.
//
// The folders form eight groups. A package imports only from its own group and from earlier ones. A folder includes its
// subfolders, unless they are listed themselves.
//
//  1. op (op, class, signedop): what an operation is. Its states and events, its classes, and the writ that orders it.
//  2. gate (gate, internal): the policy, which decides who may order what.
//  3. ledger (eventstore, journal, feature, refusal, clocktest): streams of events, and how to append to them safely.
//  4. host (host, hosttest, hostversion, retention, firewall, removal): what writ needs from Proxmox VE, and knows about it.
//  5. bin (bin): the states and events of a guest in the recycle bin.
//  6. engine (engine, internal/trace): runs each operation at most once, and recovers after a crash.
//  7. approval (request, bin/keeper, standing, client, settlement, signin, keyuse, restore): how people and programs get
//     an operation approved.
//  8. report (notice, attention, change, outside, leftover, seal, catalog): what people, collectors and auditors learn.
package domain
