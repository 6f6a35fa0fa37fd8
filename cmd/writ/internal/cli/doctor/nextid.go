package doctor

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/hostversion"
)

// priceOfUniqueVMIDs is what people give up with next-id's enforce and unique.
const priceOfUniqueVMIDs = "a destroyed guest can't be restored under its old VMID, " +
	"and tools can't create a guest again under a fixed VMID"

// checkVMIDReuse explains the datacenter's option next-id, with which hosts since 9.3 can refuse to reuse a VMID. It has a price,
// so neither choice is a warning.
func (dr *doctor) checkVMIDReuse(ctx context.Context) {
	v, err := dr.host.Version(ctx)
	if err != nil {
		return // checkVersion has reported it
	}
	if release, _ := hostversion.Parse(v.Version); !release.After(hostversion.Release{Major: 9, Minor: 2}) {
		return
	}
	rule, err := dr.host.NextIDRule(ctx)
	if err != nil {
		dr.diagnosis.add(Warn, "next-id", "", "whether the host reuses VMIDs can't be read: %v", err)
		return
	}
	dr.diagnosis.ok("next-id", "%s", explainNextID(rule))
}

func explainNextID(rule inventory.NextIDRule) string {
	if rule.Enforce && rule.Unique {
		return "the host never reuses a VMID (enforce=1,unique=1), " +
			"so a late call can't hit a new guest, once all nodes run 9.3. " +
			"The price: " + priceOfUniqueVMIDs
	}
	// The command replaces the whole option, so it repeats the range.
	command := fmt.Sprintf("pvesh set /cluster/options --next-id lower=%d,upper=%d,enforce=1,unique=1", rule.Lower, rule.Upper)
	return "the host reuses VMIDs, so a request that is delayed inside the host could hit a new guest. " +
		"To rule that out: " + command +
		". The price: new guests need a VMID in that range, " + priceOfUniqueVMIDs
}
