package inventory

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// freeByRefusal reads from a refusal of GET /cluster/nextid whether a VMID is free. The host first refuses a VMID in use. With
// next-id's enforce, it then refuses free ones that a new guest may not have (pve-manager API2/Cluster.pm#nextid, since 9.3).
func freeByRefusal(vmid int, refusal string) (free, known bool) {
	refusal = strings.TrimSpace(refusal)
	if refusal == fmt.Sprintf("VM %d already exists", vmid) {
		return false, true
	}
	why, ok := strings.CutPrefix(refusal, fmt.Sprintf("guest ID %d ", vmid))
	if !ok {
		return false, false
	}
	outOfRange := strings.HasPrefix(why, "is below the lower boundary") || strings.HasPrefix(why, "is not below the upper boundary")
	free = outOfRange || why == "was used before"
	return free, free || why == "is already in use"
}

// A NextIDRule is the datacenter's option next-id.
type NextIDRule struct {
	Lower api.Number `json:"lower"`
	Upper api.Number `json:"upper"` // the first VMID that is too high
	// Unique makes the host skip VMIDs that guests have had.
	Unique api.Flag `json:"unique"`
	// Enforce applies the rule to VMIDs that callers choose, too.
	Enforce api.Flag `json:"enforce"`
}

// NextIDRule reads the option, with the host's defaults. It needs Sys.Audit on /: otherwise the option seems unset.
func (cl *Cluster) NextIDRule(ctx context.Context) (NextIDRule, error) {
	var options struct {
		Rule NextIDRule `json:"next-id"`
	}
	err := cl.ReadCluster(ctx, "/cluster/options", &options)
	rule := options.Rule
	rule.Lower, rule.Upper = cmp.Or(rule.Lower, 100), cmp.Or(rule.Upper, 1_000_000)
	return rule, err
}

// MayReuseVMID reports whether the host lets a new guest have a VMID after its present guest is destroyed.
func (cl *Cluster) MayReuseVMID(ctx context.Context, vmid int) (bool, error) {
	rule, err := cl.NextIDRule(ctx)
	inRange := vmid >= int(rule.Lower) && vmid < int(rule.Upper)
	return !bool(rule.Enforce) || (inRange && !bool(rule.Unique)), err
}
