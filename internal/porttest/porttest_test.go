//go:build slow || long

package porttest_test

import (
	"net"
	"testing"

	"github.com/writ-pve/writ/internal/porttest"
)

// Among 600 random ports, two are almost certainly equal.
func TestFreeNeverReturnsAnAddressTwice(t *testing.T) {
	seen := make(map[string]bool)
	for range 600 {
		address := porttest.Free(t)
		if seen[address] {
			t.Fatalf("got %s twice", address)
		}
		seen[address] = true
	}
}

func TestServerCanListenOnFreeAddress(t *testing.T) {
	l, err := net.Listen("tcp", porttest.Free(t))
	if err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
}
