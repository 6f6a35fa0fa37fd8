//go:build slow || long

package interrupts_test

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/gate"
)

func TestTwoCosignsAtOnceEachHoldOrFail(t *testing.T) {
	s := newStockSite(t)
	withWrits(s)
	mustRun(s, newKey)
	unsigned := read(s, "a.writ")

	for range 5 {
		write(s, "a.writ", unsigned)
		results := make(chan bool)
		for _, key := range []string{"bob.key", "carol.key"} {
			go func() {
				ok, _ := run(s, "cosign $/a.writ --yes --key $/"+key)
				results <- ok
			}()
		}

		want := 1
		for range 2 {
			if <-results {
				want++
			}
		}
		file, err := writfile.ReadFile(s.Path("a.writ"))
		sitetest.NoError(t, err)
		if got := len(file.Signatures()); got != want || got == 1 {
			t.Fatalf("got %d signatures, and %d commands have succeeded", got, want-1)
		}
	}
}

func TestPolicyComesIntoForceAfterCallerHasLeft(t *testing.T) {
	s := newStockSite(t)
	plain(s)
	copyFiles(s)()
	s.Load(s.Path("database.yaml"), os.Environ()...)
	s.Start()
	write(s, "policy.yaml", read(s, "policy.yaml")+draftRole)

	ctx, leave := context.WithCancel(t.Context())
	hasLeft := make(chan struct{})
	onStep.Store(new(func(step string) {
		if strings.HasSuffix(step, " "+gate.PolicyStream) {
			leave()
			<-hasLeft
		}
	}))
	defer onStep.Store(nil)

	_, err := s.Service.ReloadPolicy(ctx)
	close(hasLeft)
	if err == nil {
		t.Fatal("the caller didn't leave")
	}

	service, err := apiclient.Local(s.Conf)
	sitetest.NoError(t, err)
	s.Until("the second policy in force", func() bool {
		policy, err := service.Policy(t.Context())
		return err == nil && policy.Serial == 2
	})
}
