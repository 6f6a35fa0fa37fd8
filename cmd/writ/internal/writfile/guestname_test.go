//go:build slow || long

package writfile

import (
	"errors"
	"strings"
	"testing"
)

func TestFindGuestNeverGuesses(t *testing.T) {
	all := []NamedGuest{
		NewNamedGuest("qemu", 100, "web-1"), NewNamedGuest("qemu", 101, "db"), NewNamedGuest("lxc", 102, "DB"),
		NewNamedGuest("lxc", 103, "100"), NewNamedGuest("qemu", 104, ""), NewNamedGuest("qemu", 105, "web-10"),
	}
	for given, want := range map[string]int{"web-1": 100, "WEB-1": 100, "104": 104} {
		if g, err := FindGuest(all, given); err != nil || g.VMID != want {
			t.Errorf("%q: got %v, %v, want %d", given, g, err, want)
		}
	}
	for given, want := range map[string]string{
		"db": "--qemu 101 or --lxc 102", "100": "--qemu 100 or --lxc 103",
		"web1": "did you mean web-1?", "": "no guest", "0104": "no guest",
	} {
		if g, err := FindGuest(all, given); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v, want an error with %q", given, g, err, want)
		}
	}
}

func TestFindGuestOnHostDistrustsTheList(t *testing.T) {
	current := map[int]string{100: "shop", 101: "web-1"}
	all := []NamedGuest{NewNamedGuest("qemu", 100, "web-1"), NewNamedGuest("qemu", 101, "")}
	g, err := FindGuestOnHost(all, "web-1", func(vmid int) (string, error) { return current[vmid], nil })
	if err != nil || g.VMID != 101 {
		t.Errorf("got %v, %v, want the guest that has the name now", g, err)
	}
}

func TestFindGuestOnHostNoticesANewNamesake(t *testing.T) {
	all := []NamedGuest{NewNamedGuest("qemu", 100, "web-1"), NewNamedGuest("qemu", 101, "")}
	g, err := FindGuestOnHost(all, "web-1", func(int) (string, error) { return "web-1", nil })
	if err == nil || !strings.Contains(err.Error(), "--qemu 100 or --qemu 101") {
		t.Errorf("got %v, %v, want the choice", g, err)
	}
}

func TestFindGuestOnHostWaitsOnceForAnOfflineNode(t *testing.T) {
	all, failed := []NamedGuest{NewNamedGuest("qemu", 100, "web-1"), NewNamedGuest("qemu", 101, ""), NewNamedGuest("qemu", 102, "")}, 0
	g, err := FindGuestOnHost(all, "web-1", func(vmid int) (string, error) {
		if vmid == 100 {
			return "web-1", nil
		}
		failed++
		return "", errors.New("no route to host")
	})
	if err != nil || g.VMID != 100 || failed > 1 {
		t.Errorf("got %v, %v after %d failed reads, want 100 after one", g, err, failed)
	}
}

func TestHintNeverNamesAGuestWithOtherDigits(t *testing.T) {
	all := []NamedGuest{NewNamedGuest("qemu", 100, "web-2"), NewNamedGuest("qemu", 101, "web-12")}
	for given, want := range map[string]string{"web12": "web-12?", "wbe-2": "web-2?", "web-3": "", "web": ""} {
		_, err := FindGuest(all, given)
		if _, hint, _ := strings.Cut(err.Error(), "did you mean "); hint != want {
			t.Errorf("%s: got %v, want the hint %q", given, err, want)
		}
	}
}
