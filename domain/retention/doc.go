// Package retention works out which backups the host prunes: the effective retention of each guest on each storage.
//
// A backup job prunes a guest's backups on its storage after it has backed that guest up, including those that it didn't make. It
// uses its own rule, or else that of its storage, or else that of the guest's node (pve-manager VZDump.pm#new).
//
// The gateway compares the retention before and after a call. The recycle bin warns of the jobs that go on while a guest waits.
package retention
