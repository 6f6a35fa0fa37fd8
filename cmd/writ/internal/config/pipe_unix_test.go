//go:build unix && (slow || long)

package config

import (
	"fmt"
	"os"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

// writ serve --config <(...) can only read it once.
func TestLoadFromPipe(t *testing.T) {
	t.Parallel()
	out, in, err := os.Pipe()
	must(t, err)
	defer out.Close()
	if _, err := in.WriteString(writtest.Config); err != nil {
		t.Fatal(err)
	}
	must(t, in.Close())
	if c, err := Load(fmt.Sprintf("/dev/fd/%d", out.Fd()), nil); err != nil || c.Agent == "" {
		t.Errorf("got %+v, %v", c, err)
	}
}
