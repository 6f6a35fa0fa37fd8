package bin_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/bin"
)

func TestCompareDisks(t *testing.T) {
	const mib, replaced, resized = 1 << 20, "was replaced", "has another size"
	disk := func(node string, size, ctime int64) []bin.ListedDisk {
		return []bin.ListedDisk{{ID: "st:vm-105-disk-0", Node: node, Size: size * mib, CTime: ctime}}
	}
	was := disk("pve1", 65, 1000)
	for name, c := range map[string]struct {
		before, now []bin.ListedDisk
		leftAt      int64
		change      string
		next        []bin.ListedDisk
	}{
		"unchanged":                     {before: was, now: was, next: was},
		"no earlier list":               {now: was, next: was},
		"no earlier values":             {before: disk("pve1", 0, 0), now: was, next: was},
		"not listed now":                {before: was, next: was},
		"size unknown while inactive":   {before: was, now: disk("pve1", 0, 1000), next: was},
		"grown":                         {before: was, now: disk("pve1", 66, 1000), change: resized},
		"replaced":                      {before: was, now: disk("pve1", 65, 2000), change: replaced},
		"replaced, migrated long ago":   {before: was, now: disk("pve1", 65, 2000), leftAt: 900, change: replaced},
		"replaced on a shared storage":  {before: disk("", 65, 1000), now: disk("", 65, 2000), leftAt: 1500, change: replaced},
		"migrated and back":             {before: was, now: disk("pve1", 65, 2000), leftAt: 1500, next: disk("pve1", 65, 2000)},
		"rounded up by the target node": {before: was, now: disk("pve2", 68, 2000), next: disk("pve2", 68, 2000)},
		"migrated and grown":            {before: was, now: disk("pve2", 128, 2000), change: resized},
	} {
		change, next := bin.CompareDisks(c.before, c.now, c.leftAt)
		asWanted := (change == "") == (c.change == "") && strings.Contains(change, c.change)
		if !asWanted || !slices.Equal(next, c.next) {
			t.Errorf("%s: got %q and %v, want %q and %v", name, change, next, c.change, c.next)
		}
	}
}
