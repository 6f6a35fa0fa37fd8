package composestack

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
)

// enterSimulator moves this process to the simulator's volume, and ties its ledger to the simulated host.
func enterSimulator() error {
	for _, key := range []string{"WRIT_HOST_PROXMOX_URL", "WRIT_HOST_PROXMOX_NODES"} {
		if value, ok := os.LookupEnv(key); ok {
			return fmt.Errorf("%s is %q, but this ledger belongs to the simulator. Remove that setting, %s",
				key, value, stepsToRealHost)
		}
	}
	dir := os.Getenv("STACK_SIMULATOR")
	return errors.Join(os.Chdir(dir), os.Setenv(config.PathVariable, filepath.Join(dir, config.FileName)),
		os.Setenv("TMPDIR", dir), // a file that is left in the other volume would look like a real installation
		os.Setenv("WRIT_HOST_SIMULATED", "true"), os.Setenv("WRIT_HOST_PROXMOX_URL", "https://"+os.Getenv("STACK_SIMULATOR_LISTEN")))
}

// serveSimulator runs the service beside a simulated cluster.
func (s *stack) serveSimulator(ctx context.Context, args []string) (err error) {
	dir := os.Getenv("STACK_SIMULATOR")
	cluster := simcluster.Options{
		Listen: os.Getenv("STACK_SIMULATOR_LISTEN"), Nodes: []string{"simulated"}, Guests: 6, TaskTime: 200 * time.Millisecond,
		Seed: rand.Uint64(), //nolint:gosec // each start has new guests, so that destroyed ones don't seem to return
	}
	_, stop, err := cluster.Start(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()

	if err := s.createLedger(ctx, dir); err != nil {
		return err
	}
	db := s.database()
	password, err := files.ReadSecret(db.PasswordFile)
	if err != nil {
		return err
	}

	s.Say("writ is running on a SIMULATED cluster. Nothing that it destroys is real.")
	s.printAddresses(url.UserPassword(db.Username, string(password)))
	s.Say("\nTo use a real host, %s\n", stepsToRealHost)
	if err := s.run(ctx, s.Err, "token", "create", "alice", "--web"); err != nil {
		return err
	}
	return s.run(ctx, s.Out, args...)
}

// createLedger creates the simulator's ledger and a person who may approve, unless they exist. The agent's name appears on the
// page and in every signed file.
func (s *stack) createLedger(ctx context.Context, dir string) error {
	if !files.Missing(config.FileName) {
		return nil
	}
	// A start that was killed may have left half of a key pair.
	if err := errors.Join(os.RemoveAll("alice.key"), os.RemoveAll("alice.key.pub")); err != nil {
		return err
	}
	if err := s.run(ctx, io.Discard, "keygen", "--out=alice.key", "--person=alice", "--no-passphrase"); err != nil {
		return err
	}
	db := s.database()
	return s.run(ctx, io.Discard, "init", "--agent=simulator", "--pvesim="+dir, "--person=alice", "--key=alice.key.pub",
		"--recycle-bin=14d", // which adds a role that empties it
		"--eventstoredb="+db.Connection, "--eventstoredb-username="+db.Username, "--eventstoredb-password-file="+db.PasswordFile)
}
