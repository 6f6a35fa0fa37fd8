package inventory_test

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/domain/op"
)

// readWithMeta reads a machine with a value of meta; empty: without that option.
func readWithMeta(t *testing.T, meta string) op.Observed {
	t.Helper()
	if meta != "" {
		meta = `"meta":"` + meta + `",`
	}
	answer := proxmoxtest.Data(`{` + meta + `"name":"web","memory":"512","digest":"0123456789abcdef0123456789abcdef01234567"}`)
	h := proxmoxtest.NewRawHost(t).On(proxmoxtest.Config107, answer).Host()
	config, err := h.ReadConfig(t.Context(), "pve1", op.Guest{Type: op.QEMU, VMID: 107})
	if err != nil {
		t.Fatal(err)
	}
	return config.Seen
}

// Ledgers hold these fingerprints, which commit 338f3d93 computes. If they stop matching, guests that wait are stranded.
func TestReleasedFingerprintsStillMatch(t *testing.T) {
	const (
		created      = "creation-qemu=9.0.2,ctime=1751328000"
		registration = "rtime=1798000000000,uid=abcdefghijklmnopqrst"
	)
	recorded := map[string]string{
		"":                           "71aef5964109c1995bfb109307cbb22fe00487e47fa5b13c6fac9f7b6aab7ed9",
		created:                      "08a95dc9e714e89be3ed728fccfe19b26e4d8faa93b324b0c896a3e6e69d196c",
		created + "," + registration: "7abb3273269a704656449beb1558dfa0c2ab6218d2ba298c3d493583716a1f39",
	}
	for _, c := range []struct {
		then, now string
		matches   bool
	}{
		{"", "", true},
		{"", registration, true},
		{"", "ctime=1798000000," + registration, false},
		{created, created, true},
		{created, created + "," + registration, true},
		{created, registration, false},
		{created + "," + registration, created + "," + registration, true},
		{created + "," + registration, created + ",rtime=1798000000001,uid=abcdefghijklmnopqrst", false},
		{created + "," + registration, created + ",rtime=1798000000000,uid=bbcdefghijklmnopqrst", false},
		{created + "," + registration, created, false},
	} {
		if got := readWithMeta(t, c.now).Config.Matches(recorded[c.then]); got != c.matches {
			t.Errorf("meta was %q and is %q: matches is %t, want %t", c.then, c.now, got, c.matches)
		}
	}
}

func TestMalformedUIDCountsAsMissing(t *testing.T) {
	if seen := readWithMeta(t, "rtime=1798000000000,uid=ABC"); seen.UID != "" || seen.RTime != 0 {
		t.Errorf("got uid %q and rtime %d, want neither", seen.UID, seen.RTime)
	}
}

func TestBackupOfContainerHasUID(t *testing.T) {
	a, err := inventory.ParseArchive("meta: ctime=1798000000,rtime=1798000000123,uid=abcdefghijklmnopqrst\nrootfs: local:107/a.raw\n")
	if got := a.Guest; err != nil || got.UID != "abcdefghijklmnopqrst" || got.RTime != 1798000000123 {
		t.Errorf("got %+v and %v, want its uid and rtime", got, err)
	}
}

// The first container and its earlier digest are those of a real host.
func TestCompareBeforeUIDFindsEarlierDigest(t *testing.T) {
	const (
		meta = "meta: rtime=1798000000000,uid=abcdefghijklmnopqrst\n"
		file = "arch: amd64\nhostname: ct200\nmemory: 64\n" + meta +
			"ostype: unmanaged\nrootfs: lab:200/vm-200-disk-0.raw,size=51M\nswap: 0\n"
		rawFile = file + "lxc.environment.runtime: A=1\nlxc.environment.runtime: B=2\nlxc.mount.entry: /a b none\n"
		options = `"hostname":"ct200","arch":"amd64","rootfs":"lab:200/vm-200-disk-0.raw,size=51M","memory":64,"ostype":"unmanaged","swap":0,` +
			`"meta":"rtime=1798000000000,uid=abcdefghijklmnopqrst",`
		rawOptions = options + `"env":"A=1\u0000B=2","lxc":[["lxc.mount.entry","/a b none"]],`
		recorded   = "0cd7d3d43a624d72dc2037daad66c2019d2f7d17"
	)
	digestOf := func(text string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(text))) }
	for name, c := range map[string]struct {
		file, options, earlier string
		same                   bool
	}{
		"as recorded":      {file, options, recorded, true},
		"with raw options": {rawFile, rawOptions, digestOf(strings.Replace(rawFile, meta, "", 1)), true},
		"a changed file":   {rawFile, rawOptions, recorded, false},
		"a hidden change":  {file + "\n[pve:pending]\ndelete: cores\n", options, recorded, false},
	} {
		now := digestOf(c.file)
		h := proxmoxtest.NewRawHost(t).
			On("GET /nodes/pve1/lxc/200/config", proxmoxtest.Data(`{`+c.options+`"digest":"`+now+`"}`)).
			On("GET /nodes/pve1/lxc/200/snapshot", proxmoxtest.Data(`[{"name":"current"}]`)).Host()
		seen := op.Observed{Node: "pve1", Type: op.LXC, VMID: 200, UID: "abcdefghijklmnopqrst", Digest: now}
		if err := h.CompareBeforeUID(t.Context(), &seen, c.earlier); err != nil || seen.HasDigest(c.earlier) != c.same {
			t.Errorf("%s: got %+v and %v, want it unchanged: %t", name, seen, err, c.same)
		}
	}
}
