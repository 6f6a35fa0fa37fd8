package cluster

import (
	"cmp"
	"fmt"
	"strconv"
)

// A NextIDRule is the datacenter's option next-id.
type NextIDRule struct {
	Lower, Upper int // Upper is the first VMID that is too high
	// Unique makes the host skip the VMIDs that it has recorded as used.
	Unique bool
	// Enforce applies the rule to VMIDs that callers choose, too.
	Enforce bool
}

// NextIDRule returns the option, with its defaults.
func (s *Cluster) NextIDRule() NextIDRule {
	text := s.Options["next-id"]
	number := func(key string, otherwise int) int {
		n, _ := strconv.Atoi(Option(text, key))
		return cmp.Or(n, otherwise)
	}
	on := func(key string) bool { return s.Version.Since93() && Option(text, key) == "1" }
	return NextIDRule{Lower: number("lower", MinVMID), Upper: number("upper", 1_000_000), Unique: on("unique"), Enforce: on("enforce")}
}

// RecordUsedVMID remembers that a guest has had the VMID. Hosts do that since 9.3, whatever next-id says.
func (s *Cluster) RecordUsedVMID(vmid int) {
	if s.Version.Since93() {
		s.usedVMIDs[vmid] = true
	}
}

// SkipsVMID reports whether the host doesn't suggest a VMID because a guest has had it.
func (s *Cluster) SkipsVMID(vmid int) bool { return s.NextIDRule().Unique && s.usedVMIDs[vmid] }

// RefuseVMID returns why next-id forbids a free VMID for a new guest, or "".
func (s *Cluster) RefuseVMID(vmid int) string {
	switch rule := s.NextIDRule(); {
	case !rule.Enforce:
		return ""
	case vmid < rule.Lower:
		return fmt.Sprintf("guest ID %d is below the lower boundary %d of the next-id range", vmid, rule.Lower)
	case vmid >= rule.Upper:
		return fmt.Sprintf("guest ID %d is not below the upper boundary %d of the next-id range", vmid, rule.Upper)
	case s.SkipsVMID(vmid):
		return fmt.Sprintf("guest ID %d was used before", vmid)
	}
	return ""
}
