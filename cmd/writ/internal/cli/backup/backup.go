package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/archive"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/pagecert"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/internal/durable"
)

// standardStream in place of a file name means standard input or output.
const standardStream = "-"

// packingName is the copy of the ledger in store.backups from which the file is made.
const packingName = "writ-backup.tmp"

// A backupResult is the output of backup.
type backupResult struct {
	File     string   `json:"file"`
	Ledger   string   `json:"ledger"`
	Position uint64   `json:"position"`
	Files    []string `json:"files"`
	LeftOut  string   `json:"left_out,omitempty"` // the file with the password of root@pam
}

func newBackupCmd(a *app) *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use: "backup [FILE]", Short: "Write one file from which writ can be restored",
		Long: `Writes the ledger, the gateway's changes, the configuration, every file that it names and the
policy's earlier versions into one file for writ restore. The service may be running.

The file holds credentials for Proxmox VE, so only its owner can read it, and only root on the
service's machine can make it. It leaves out the high-water mark, the views and the password of
root@pam.

If FILE is a folder or is left out, the file is named after the time. With - it goes to standard
output. No file is overwritten.`,
		Example: "  sudo writ backup /mnt/backups",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return console.Usagef("backup takes one file at most, got %d", len(args))
			}
			return a.backup(cmd.Context(), path, append(args, ".")[0])
		},
	}
	config.RegisterFlag(cmd.Flags(), &path)
	return cmd
}

func (a *app) backup(ctx context.Context, configPath, to string) (err error) {
	c, err := config.Load(configPath, os.Environ())
	if err != nil {
		return err
	}
	if c.Store.Remote() {
		return errors.New("the ledger is in EventStoreDB, which has its own tools for backups: see Back up in docs/operations.md")
	}
	m := archive.Manifest{MadeAt: a.Now().UTC()}
	m.Machine, _ = os.Hostname() // only shown to people
	if m.Config, err = filepath.Abs(configPath); err != nil {
		return err
	}
	if to, err = a.chooseBackupFile(to, m); err != nil {
		return err
	}
	// Before anything is written. In a package, only root can read the credentials.
	contents, err := readInstallation(c, m.Config)
	if err != nil {
		return err
	}
	if contents, err = a.withPolicyInForce(ctx, c, contents); err != nil {
		return err
	}
	m.PolicyInForce = true
	copied, remove, err := a.copyLedger(ctx, c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	m.Ledger, m.Position = copied.Ledger, copied.Position
	write := func(w io.Writer) error {
		return archive.Write(ctx, w, m, contents, copied.Path, c.Serve.ProxmoxChanges)
	}

	r := backupResult{File: to, Ledger: m.Ledger, Position: m.Position, LeftOut: c.Host.Proxmox.WipePasswordFile}
	for _, f := range contents {
		r.Files = append(r.Files, f.Path)
	}
	if to == standardStream {
		if err = write(a.Out); err == nil {
			r.text(a.Err)
		}
		return err
	}
	if err := a.writeBackupFile(ctx, to, write); err != nil {
		return err
	}
	return a.Show(r, r.text)
}

func (a *app) chooseBackupFile(named string, m archive.Manifest) (string, error) {
	if named == standardStream {
		if console.IsTerminal(a.Out) {
			return "", console.Usagef("standard output is a terminal: " +
				"redirect it, or name a file. With docker compose exec, add -T")
		}
		return named, nil
	}
	switch info := files.Stat(named); {
	case info != nil && info.IsDir():
		named = filepath.Join(named, "writ-"+m.MadeAt.Local().Format("2006-01-02-150405")+".tar.gz")
	case named == "" || os.IsPathSeparator(named[len(named)-1]):
		return "", fmt.Errorf("there is no folder %q. If it is on a share, mount that. Otherwise create it", named)
	case info == nil && filepath.Ext(named) == "":
		a.Say("Warning: there is no folder %s, so the backup becomes a file of that name. If you meant a share, mount it,\n"+
			"and end its name with a slash.", named)
	}
	path, err := filepath.Abs(named)
	if err != nil {
		return "", err
	}
	return path, files.CheckNew(path)
}

// backedUpFiles returns the files of an installation that belong in a backup. Some may not exist.
func backedUpFiles(c *config.Config, configPath string) []string {
	return append([]string{configPath, filepath.Join(filepath.Dir(configPath), pagecert.SourceName)}, c.BackedUpFiles()...)
}

func readInstallation(c *config.Config, configPath string) ([]archive.File, error) {
	service, err := os.Stat(c.Store.Embedded.Path)
	if err != nil {
		return nil, files.Error("read", c.Store.Embedded.Path, err)
	}
	versions, err := config.KeptPolicies(c.Policy.Path)
	if err != nil {
		return nil, err
	}
	var all []archive.File
	for _, path := range append(backedUpFiles(c, configPath), versions...) {
		f, err := archive.ReadFile(path, service)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		all = append(all, f)
	}
	return all, nil
}

// withPolicyInForce replaces a policy file that is a draft, broken or missing. A restore would load it, or fail.
func (a *app) withPolicyInForce(ctx context.Context, c *config.Config, contents []archive.File) ([]archive.File, error) {
	policy, err := policychange.Open(ctx, c, policychange.Options{LoadDraft: policychange.No})
	switch {
	case err != nil:
		return nil, err
	case policy.HasDraft(): // a draft only remains if there is nothing to replace it with
		return nil, fmt.Errorf("the policy in force can't be read: %w", policy.ReadError())
	case !policy.Changed():
		return contents, nil
	}
	a.Say("Warning: %s is not the policy in force. The backup holds the policy in force instead.", c.Policy.Path)
	i := slices.IndexFunc(contents, func(f archive.File) bool { return f.Path == c.Policy.Path })
	if i < 0 {
		return append(contents, archive.File{Path: c.Policy.Path, Data: policy.Bytes(), Mode: 0o644}), nil
	}
	contents[i].Data = policy.Bytes()
	return contents, nil
}

// serviceListens reports whether the service of a configuration is running on this machine.
func serviceListens(ctx context.Context, c *config.Config) bool {
	conn, err := localenv.DialSocket(ctx, "unix", c.SocketPath())
	return err == nil && conn.Close() == nil
}

// copyLedger makes a checked copy of the ledger, which stays until remove is called.
func (a *app) copyLedger(ctx context.Context, c *config.Config) (made record.BackupMade, remove func() error, err error) {
	if err := files.MakeFolder(c.Store.Backups); err != nil {
		return made, nil, err
	}
	unlock, err := durable.LockFolder(c.Store.Backups)
	if err != nil {
		return made, nil, err
	}

	path := filepath.Join(c.Store.Backups, packingName)
	remove = func() error {
		defer unlock()
		return durable.RemoveFolder(path)
	}

	if !a.JSON {
		a.Say("Copying and checking the ledger.")
	}
	copyOf := copyOfStopped
	if serviceListens(ctx, c) {
		copyOf = copyOfRunning
	}
	if err = durable.RemoveFolder(path); err == nil { // left by a backup that was killed
		made, err = copyOf(ctx, c)
	}
	if err != nil {
		return made, nil, errors.Join(err, remove())
	}

	made.Path = path // root doesn't let the service choose what it reads
	return made, remove, nil
}

func copyOfStopped(ctx context.Context, c *config.Config) (record.BackupMade, error) {
	store, err := ledger.Open(ctx, c, slog.New(slog.DiscardHandler))
	if err != nil {
		return record.BackupMade{}, err
	}
	made, err := ledger.Backup(ctx, store, c.Store.Backups, packingName)
	return made, errors.Join(err, store.Close())
}

func copyOfRunning(ctx context.Context, c *config.Config) (made record.BackupMade, err error) {
	service, err := apiclient.Local(c)
	if err != nil {
		return made, err
	}
	r, err := service.Do(ctx, http.MethodPost, "/v1/store/backup", map[string]string{"name": packingName})
	switch {
	case err != nil:
		return made, err
	case r.Problem != nil:
		return made, r.Problem
	}
	err = json.Unmarshal(r.Body, &made)
	return made, err
}

// writeBackupFile writes a private file and reads it back. The file gets its final name only once it is complete.
func (a *app) writeBackupFile(ctx context.Context, path string, write func(io.Writer) error) error {
	var badContent error
	err := durable.Create(path, 0o600, func(f *os.File) error {
		badContent = writeAndCheck(ctx, f, write)
		return badContent
	})
	if badContent != nil {
		return fmt.Errorf("write %s: %w", path, badContent)
	}
	if err != nil {
		return files.WriteError(path, err)
	}

	if info := files.Stat(path); info != nil && info.Mode().Perm()&0o077 != 0 {
		a.Say("Warning: that file system lets other users read %s. Move the file, or restrict the mount.", path)
	}
	return nil
}

func writeAndCheck(ctx context.Context, f *os.File, write func(io.Writer) error) error {
	if err := write(f); err != nil {
		return err
	}
	if _, err := archive.Check(ctx, fromStart(f)); err != nil {
		return fmt.Errorf("read it back: %w", err)
	}
	return nil
}

func fromStart(f *os.File) io.Reader { return io.NewSectionReader(f, 0, 1<<62) }

func (r backupResult) text(w io.Writer) {
	name := r.File
	if name == standardStream {
		name = "the backup"
	}
	fmt.Fprintf(w, "Wrote %s, with ledger %s up to position %d.\n", name, r.Ledger, r.Position)
	fmt.Fprintln(w, "It holds credentials with which anyone can destroy guests. Keep it as safe as a\n"+
		"root password, and on another machine.")
	if r.LeftOut != "" {
		fmt.Fprintf(w, "It leaves out the password of root@pam in %s.\n", r.LeftOut)
	}
}
