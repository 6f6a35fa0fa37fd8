//go:build slow || long

package packaging_test

import (
	"os"
	"regexp"
	"strconv"
	"testing"
)

// Proxmox VE revokes the old certificate. Two runs within the hour allow for one that fails.
func TestCertificateIsCopiedTwiceAnHour(t *testing.T) {
	unit, err := os.ReadFile("writ-certificate.timer")
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`(?m)^OnCalendar=\*:0/(\d+)\nRandomizedDelaySec=(\d+)min$`).FindSubmatch(unit)
	if found == nil {
		t.Fatalf("the timer has no schedule in minutes:\n%s", unit)
	}
	every, _ := strconv.Atoi(string(found[1]))
	delay, _ := strconv.Atoi(string(found[2]))
	if 2*(every+delay) >= 60 {
		t.Errorf("the timer runs every %d minutes, up to %d minutes late", every, delay)
	}
}
