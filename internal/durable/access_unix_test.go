//go:build unix && (slow || long)

package durable

import (
	"io/fs"
	"os"
	"syscall"
	"testing"
	"testing/fstest"
)

func TestOrdinaryUserKeepsGroupOfReplacedFile(t *testing.T) {
	stat := func(uid, gid uint32) fs.FileInfo {
		info, err := fstest.MapFS{"file": {Sys: &syscall.Stat_t{Uid: uid, Gid: gid}}}.Stat("file")
		if err != nil {
			t.Fatal(err)
		}
		return info
	}

	var got [2]int
	err := changeOwnerAs(1001, stat(1001, 1001), stat(1002, 50), func(uid, gid int) error {
		got = [2]int{uid, gid}
		return os.ErrPermission // as for a user outside the group
	})
	if err != nil || got != [2]int{-1, 50} {
		t.Errorf("got chown%v and %v, want only the group, and no error", got, err)
	}
}
