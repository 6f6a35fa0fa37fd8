//go:build slow || long

package service_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/attention"
)

func TestTakeoverKeepsChangeOfAnotherInstance(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, first, second := servicetest.NewReplicas(t)
		const without = "version: 1\nroles: {}\npeople:\n" +
			"  al: {keys: [{key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIMlcW3aQLN85YZsuiAhMV1MCCM3W7BqbU6QA4ffX7Jkf, format: ssh}]}\n"
		const withBen = without +
			"  ben: {keys: [{key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPwPGQyvUNTsyANkQHqNmElGMjeSAGHTehhiMJ57nQaD, format: ssh}]}\n"
		write := func(c *config.Config, text string) {
			sitetest.NoError(t, os.WriteFile(c.Policy.Path, []byte(text), 0o600))
		}
		for _, c := range []*config.Config{&first, &second} {
			c.Policy.Path = filepath.Join(t.TempDir(), "policy.yaml")
			write(c, withBen)
		}
		wantBen := func(s *service.Service, want bool) {
			t.Helper()
			w.Until("the leadership", func() bool { return s.Engine.Leadership().Leads })
			policy, err := s.EnforcedPolicy(t.Context())
			sitetest.NoError(t, err)
			if _, has := policy.Document().People["ben"]; has != want {
				t.Fatalf("ben is in policy %d: %t, want %t", policy.Serial(), has, want)
			}
		}
		start := func(c *config.Config) *service.Service {
			s, err := servicetest.Start(t, c)
			sitetest.NoError(t, err)
			return s
		}

		a := start(&first)
		w.Service = a
		wantBen(a, true)
		b := start(&second) // only now, or it could win the election
		write(&first, without)
		_, err := a.ReloadPolicy(t.Context())
		sitetest.NoError(t, err)
		w.Until("the standby to refuse ben's tokens", func() bool { return b.KnowsOfRemoval("ben") })
		sitetest.Stop(t, a)
		wantBen(b, false)
		service.WantEntries(t, service.EntriesOf(t, b, attention.Policy),
			"goes on under the ledger's policy, because its policy file would bring back ben")
		sitetest.Stop(t, b)

		write(&second, withBen+"clock_skew: 10s\n") // no longer a version on record
		b = start(&second)
		wantBen(b, false)
		_, err = b.ReloadPolicy(t.Context())
		sitetest.NoError(t, err)
		wantBen(b, true)
		sitetest.Stop(t, b)

		write(&second, without+"clock_skew: 20s\n")
		b = start(&second)
		wantBen(b, false) // a new file is loaded at the start
		service.WantEntries(t, service.EntriesOf(t, b, attention.Policy))
		sitetest.Stop(t, b)

		write(&second, withBen+"clock_skew: 10s\n")
		b = start(&second)
		wantBen(b, false) // although this instance has removed him itself

		a = start(&first)
		defer sitetest.Stop(t, a)
		write(&first, "benign: [")
		sitetest.Stop(t, b)
		wantBen(a, false)
		service.WantEntries(t, service.EntriesOf(t, a, attention.Policy), "is rejected")
	})
}
