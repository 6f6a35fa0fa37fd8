package service

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/internal/slowtest"
)

func TestTakeoverKeepsChangeOfAnotherInstance(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	w, first, second := newReplicas(t)
	const without = "version: 1\nroles: {}\npeople:\n" +
		"  al: {keys: [{key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIMlcW3aQLN85YZsuiAhMV1MCCM3W7BqbU6QA4ffX7Jkf, format: ssh}]}\n"
	const withBen = without +
		"  ben: {keys: [{key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPwPGQyvUNTsyANkQHqNmElGMjeSAGHTehhiMJ57nQaD, format: ssh}]}\n"
	write := func(c *config.Config, text string) { noError(t, os.WriteFile(c.Policy.Path, []byte(text), 0o600)) }
	for _, c := range []*config.Config{&first, &second} {
		c.Policy.Path = filepath.Join(t.TempDir(), "policy.yaml")
		write(c, withBen)
	}
	wantBen := func(s *Service, want bool) {
		t.Helper()
		w.until("the leadership", func() bool { return s.engine.Leadership().Leads })
		policy, err := s.policies.Current(t.Context())
		noError(t, err)
		if _, has := policy.Document().People["ben"]; has != want {
			t.Fatalf("ben is in policy %d: %t, want %t", policy.Serial(), has, want)
		}
	}
	start := func(c *config.Config) *Service {
		s, err := startTest(t, c)
		noError(t, err)
		return s
	}

	a, b := start(&first), start(&second)
	w.service = a
	wantBen(a, true)
	write(&first, without)
	_, err := a.ReloadPolicy(t.Context())
	noError(t, err)
	w.until("the standby to refuse ben's tokens", func() bool { return b.pastPolicies.Removed("ben", time.Time{}) })
	stopTest(t, a)
	wantBen(b, false)
	wantEntries(t, entriesOf(t, b, attention.Policy), "goes on under the ledger's policy, because its policy file would bring back ben")
	stopTest(t, b)

	write(&second, withBen+"clock_skew: 10s\n") // no longer a version on record
	b = start(&second)
	wantBen(b, false)
	_, err = b.ReloadPolicy(t.Context())
	noError(t, err)
	wantBen(b, true)
	stopTest(t, b)

	write(&second, without+"clock_skew: 20s\n")
	b = start(&second)
	defer stopTest(t, b)
	wantBen(b, false) // a new file is loaded at the start
	wantEntries(t, entriesOf(t, b, attention.Policy))
}
