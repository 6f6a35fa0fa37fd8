package api

import (
	"fmt"
	"regexp"
	"strconv"
	"time"
)

// UPID is the id of a task. The hex digits must be in upper case, as Proxmox VE uses the text as a file name.
type UPID struct {
	Node   string
	PID    uint32
	PStart uint64 // start of the process in clock ticks since the node's boot
	Start  uint32 // UNIX seconds by the node's clock, taken before the fork
	Type   string // such as qmdestroy
	ID     string // what it acts on; empty for some types
	User   string // user@realm, or user@realm!token
}

// maxUPID is the longest file name, as a task's log is named after its UPID.
const maxUPID = 255

// Proxmox VE: pve-common UPID.pm, with its writer's upper case.
var upidForm = regexp.MustCompile(
	`^UPID:([a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?):([0-9A-F]{8}):([0-9A-F]{8,9}):([0-9A-F]{8}):([^:\s/]+):([^:\s/]*):([^:\s/]+):$`)

// ParseUPID accepts only what Proxmox VE writes. String is its inverse.
func ParseUPID(s string) (UPID, error) {
	m := upidForm.FindStringSubmatch(s)
	if m == nil || len(s) > maxUPID || ClipTo(s, maxUPID) != s {
		return UPID{}, fmt.Errorf("%q is not a UPID, the id of a Proxmox VE task", Clip(s))
	}
	hex := func(field string) uint64 {
		n, err := strconv.ParseUint(field, 16, 64)
		if err != nil {
			panic("proxmox: internal error: the UPID pattern accepted " + field)
		}
		return n
	}
	u := UPID{
		Node: m[1], PID: uint32(hex(m[2])), PStart: hex(m[3]), Start: uint32(hex(m[4])),
		Type: m[5], ID: m[6], User: m[7],
	}
	if u.String() != s {
		return UPID{}, fmt.Errorf("%q is not a UPID: its numbers are not in the form that Proxmox VE writes", Clip(s))
	}
	return u, nil
}

// String returns the UPID as Proxmox VE writes it.
func (u UPID) String() string {
	return fmt.Sprintf("UPID:%s:%08X:%08X:%08X:%s:%s:%s:", u.Node, u.PID, u.PStart, u.Start, u.Type, u.ID, u.User)
}

// StartTime returns when the task began by its node's clock.
func (u UPID) StartTime() time.Time { return time.Unix(int64(u.Start), 0).UTC() }

// IsRestore reports whether the task restores a guest from a backup.
func (u UPID) IsRestore() bool { return u.Type == "qmrestore" || u.Type == "vzrestore" }
