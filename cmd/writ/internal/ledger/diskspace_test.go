//go:build slow || long

package ledger

import "testing"

func TestDiskSpace(t *testing.T) {
	for _, tt := range []struct {
		room   DiskSpace
		enough bool
		says   string
	}{
		{
			DiskSpace{Free: 64 << 20, Ends: 64 << 20},
			true,
			"64 MiB free; 0 bytes must stay free to merge the ledger's tables, and 64 MiB to record how ops end (limits.disk_reserve)",
		},
		{
			DiskSpace{Free: 2000 << 20, Merging: 2 << 30, Ends: 64 << 20},
			false,
			"1.9 GiB free; 2 GiB must stay free to merge the ledger's tables, and 64 MiB to record how ops end (limits.disk_reserve)",
		},
		{
			DiskSpace{Free: 700 << 20, Merging: 600 << 20, Ends: 64 << 20},
			true,
			"700 MiB free; 600 MiB must stay free to merge the ledger's tables, and 64 MiB to record how ops end (limits.disk_reserve)",
		},
	} {
		if got := tt.room.String(); tt.room.Enough() != tt.enough || got != tt.says {
			t.Errorf("enough %t, %s\nwant %t, %s", tt.room.Enough(), got, tt.enough, tt.says)
		}
	}
}
