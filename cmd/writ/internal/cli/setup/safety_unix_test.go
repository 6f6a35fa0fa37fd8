//go:build unix && (slow || long)

package setup

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// Outside the folder of credentials, the service reads a secret under its own user.
func TestServiceCanReadSecretOfNotices(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root gives files to others")
	}
	ntfy := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer ntfy.Close()
	s := newSite(t)
	wantSetup(s, 0, "", "--yes")
	must(t, os.Chown(configOf(s).Store.HighWater, serviceUID, serviceUID))
	_, said := runSetup(s, "--yes", "--notices", ntfy.URL+"/mine")
	info := files.Stat(s.Path("ntfy-address"))
	if info == nil || info.Sys().(*syscall.Stat_t).Uid != serviceUID || info.Mode().Perm() != 0o600 {
		t.Errorf("got %+v, want a file for the service alone:\n%s", info, said)
	}
}

// As in --admin-password-file <(pass show pve).
func TestSetupReadsPasswordFromPipe(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	r, w, err := os.Pipe()
	must(t, err)
	defer r.Close()
	_, err = w.WriteString(read(t, s.Setup.Args[slices.Index(s.Setup.Args, "--admin-password-file")+1]))
	must(t, errors.Join(err, w.Close()))
	wantSetup(s, 0, "All is set up.", "--yes", "--admin-password-file", fmt.Sprint("/dev/fd/", r.Fd()))
}
