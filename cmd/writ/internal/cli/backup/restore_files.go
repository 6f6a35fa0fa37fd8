package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/cmd/writ/internal/archive"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/pagecert"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
	"github.com/writ-pve/writ/internal/durable"
)

// Root restores a file that others may have changed. So it only writes files that the configuration names and versions of the
// policy, and only in the folders of the configuration and the ledger.

// A placement is a file of the backup, and where it goes.
type placement struct {
	archive.File

	to string
}

// plan decides where everything goes, and changes nothing. present is the configuration that is there already, or nil.
func (r *restoration) plan(ctx context.Context, present *config.Config) (err error) {
	b := r.backup
	text := b.Contents[slices.Index(b.Files, b.Config)].Data
	if r.conf, err = config.Parse(r.f.config, text, os.Environ()); err != nil {
		return fmt.Errorf("the backup's configuration: %w", err)
	}
	if r.conf.Store.Remote() {
		return errRestoreDatabase
	}

	path := filepath.Clean(r.conf.Store.Embedded.Path)
	r.state, r.work = filepath.Dir(path), path+"-restoring"
	if !r.mayUseState() {
		return fmt.Errorf("the backup has its ledger in %s. To restore it there, add --state %s", path, files.ShellQuote(r.state))
	}

	if present != nil {
		if err := checkNoLedger(ctx, present); err != nil {
			return err
		}
	}
	if err := checkNoLedger(ctx, r.conf); err != nil {
		return err
	}

	// The mark is often on another disk, and so outside of both folders. Restore replaces nothing else there.
	if _, _, err := highwater.At(r.conf.Store.HighWater).Seen(ctx); err != nil {
		return fmt.Errorf("store.high_water: %w. If that is writ's file, delete it", err)
	}
	return r.planFiles()
}

func (r *restoration) mayUseState() bool {
	named, err := filepath.Abs(r.f.state)
	isNamed := r.f.state != "" && err == nil && named == r.state
	_, isBelow := below(filepath.Dir(r.f.config), r.state)
	return isNamed || isBelow || r.isPackaged()
}

func (r *restoration) isPackaged() bool {
	return r.f.config == config.PackagedPath && r.state == config.PackagedState
}

// makeState creates the ledger's parent folder, whose owner counts as the service's user. In a package it may be a new disk,
// which belongs to root.
func (r *restoration) makeState() error {
	if err := files.MakeFolder(r.state); err != nil || !r.isPackaged() {
		return err
	}
	service, _ := user.Lookup("writ")
	if service == nil { // there is no package
		return nil
	}
	uid, _ := strconv.Atoi(service.Uid)
	gid, _ := strconv.Atoi(service.Gid)
	return os.Chown(r.state, uid, gid)
}

// below returns a path relative to a folder, and reports whether it is in that folder and not hidden, as .ssh is.
func below(folder, path string) (string, bool) {
	rel, err := filepath.Rel(folder, path)
	return rel, err == nil && (rel == "." || !strings.Contains("/"+filepath.ToSlash(rel), "/."))
}

// mayWrite reports whether a path is in one of the two folders, and outside the ledger.
func (r *restoration) mayWrite(path string) bool {
	_, byConfig := below(filepath.Dir(r.f.config), path)
	_, byLedger := below(r.state, path)
	_, inLedger := below(r.conf.Store.Embedded.Path, path)
	_, inWork := below(r.work, path)
	reserved := inLedger || inWork
	return (byConfig || byLedger) && !reserved
}

func (r *restoration) planFiles() error {
	named := backedUpFiles(r.conf, r.f.config)
	belongs := func(path string) bool {
		return slices.Contains(named, path) || config.IsPolicyVersion(r.conf.Policy.Path, path)
	}

	var missing []string
	for _, f := range r.backup.Contents {
		to := f.Path
		if f.Path == r.backup.Config {
			to = r.f.config
		} else if !belongs(to) { // its path is relative to the configuration, which may be elsewhere now
			rel, _ := filepath.Rel(filepath.Dir(r.backup.Config), f.Path)
			to = filepath.Join(filepath.Dir(r.f.config), rel)
		}

		switch {
		case !belongs(to):
			r.warn("%s was not restored, because neither the configuration nor this environment names it", f.Path)
		case r.mayWrite(to):
			r.places = append(r.places, r.keptFromService(placement{f, to}))
		case files.Missing(to):
			missing = append(missing, files.ShellQuote(archive.FilesFolder+f.Path))
		}
	}

	if len(missing) > 0 {
		return fmt.Errorf("the configuration names files outside of writ's folders, where writ restore doesn't write. "+
			"Check their names, and put them back first:\n\n"+
			"  tar -xzf FILE -C / --strip-components=1 %s\n\n"+
			"Then run writ restore again", strings.Join(missing, " "))
	}
	return nil
}

// keptFromService gives root the files of a package that decide whom writ trusts. On the old machine, root may have been the
// service's user. Here the service must only read them, or root's timers would refuse to run.
func (r *restoration) keptFromService(p placement) placement {
	folder := filepath.Dir(r.f.config)
	deciding := []string{r.f.config, r.conf.Policy.Path, r.conf.Host.Proxmox.TrustFile, filepath.Join(folder, pagecert.SourceName)}
	if r.isPackaged() && p.ServiceOwns && slices.Contains(deciding, p.to) {
		p.ServiceOwns, p.ServiceGroup = false, true
		p.Mode |= 0o040
	}
	return p
}

// placedMark returns the file that records which backup's files are in place, and its text for this backup.
func (r *restoration) placedMark() (path, text string) {
	return filepath.Join(r.work, "placed"), fmt.Sprintln(r.backup.Ledger, r.backup.MadeAt.UnixNano(), r.f.config)
}

func (r *restoration) hasPlacedFiles() bool { return files.Holds(r.placedMark()) }

// placeFiles writes the backup's files. A repeated restore only writes missing ones: people may have had to correct the host's
// address or a credential.
func (r *restoration) placeFiles() error {
	repeated := r.hasPlacedFiles()
	for _, p := range r.places {
		if repeated && !files.Missing(p.to) {
			continue
		}
		if err := r.place(p); err != nil {
			return fmt.Errorf("restore %s: %w", p.to, err)
		}
	}
	path, text := r.placedMark()
	return files.Replace(path, []byte(text))
}

func (r *restoration) place(p placement) error {
	if err := files.MakeFolder(filepath.Dir(p.to)); err != nil {
		return err
	}
	if err := r.setAside(p); err != nil {
		return err
	}

	service, err := os.Stat(r.state)
	if err != nil {
		return err
	}
	return durable.Replace(p.to, func(f *os.File) error {
		if _, err := f.Write(p.Data); err != nil {
			return err
		}
		if os.Geteuid() == 0 {
			if err := f.Chown(p.Owner(service)); err != nil {
				return err
			}
		}
		return durable.SetMode(f, p.Mode)
	})
}

// setAside keeps a file that differs from the backup's. It may be newer, and show which keys were revoked since.
func (r *restoration) setAside(p placement) error {
	if files.Missing(p.to) || files.Holds(p.to, config.Shipped) || files.Holds(p.to, config.ShippedPolicy) {
		return nil
	}
	old, err := files.Read(p.to, int64(len(p.Data)))
	isLonger := errors.Is(err, files.ErrTooLarge)
	if !isLonger && (err != nil || bytes.Equal(old, p.Data)) {
		return err
	}
	if p.to == r.conf.Policy.Path {
		if err := config.KeepPolicy(p.to); err != nil {
			return err
		}
	}
	aside := p.to + ".before-restore"
	for n := 2; files.Stat(aside) != nil; n++ {
		aside = fmt.Sprintf("%s.before-restore-%d", p.to, n)
	}
	r.Say("Warning: %s differs from the backup, and may be newer. It is kept as %s.", p.to, aside)
	return durable.Move(p.to, aside)
}

// moveChanges puts the gateway's changes into their place, unless some are there.
func (r *restoration) moveChanges() error {
	from, to := r.unpacked(archive.ChangesFolder), r.conf.Serve.ProxmoxChanges
	switch {
	case files.Missing(from):
		return nil
	case !files.Missing(to):
		r.Say("The changes in %s stay as they are.", to)
		return nil
	}
	if !r.mayWrite(to) || durable.Move(from, to) != nil { // such as on another disk
		r.warn("the gateway's changes were not restored. Unpack the backup's folder %s into %s", archive.ChangesFolder, to)
	}
	return nil
}

// loadConfig reads the restored configuration, which people may have corrected.
func (r *restoration) loadConfig() error {
	c, err := config.Load(r.f.config, os.Environ())
	if err != nil {
		return err
	}
	if c.Store != r.conf.Store {
		return errors.New("the section store of the configuration differs from the backup's: change it after the restore")
	}
	r.conf = c
	return nil
}

func (r *restoration) editConfig(edits ...func(*yamledit.Draft)) error {
	d, err := yamledit.Read(r.f.config)
	if err != nil {
		return err
	}
	for _, edit := range edits {
		edit(d)
	}
	if err := d.Write(); err != nil {
		return err
	}
	return r.loadConfig()
}

// dropRootPassword lets the service start without the password that backups leave out.
func (r *restoration) dropRootPassword(d *yamledit.Draft) {
	if path := r.conf.Host.Proxmox.WipePasswordFile; files.Missing(path) {
		d.Set("", "host", "proxmox", "wipe_password_file")
		r.warn("writ can't wipe disks any more, because backups leave out the password of root@pam. "+
			"If you need that, write it to %s, and set host.proxmox.wipe_password_file again", path)
	}
}

// fitAddresses replaces addresses that only the old machine had, such as that of Tailscale. The service wouldn't start with them.
func (r *restoration) fitAddresses(d *yamledit.Draft) {
	fit := func(address string, key ...any) {
		host, port, _ := net.SplitHostPort(address)
		if net.ParseIP(host) == nil || config.IsFree(host, 0) {
			return
		}
		d.Set(yamledit.Word(net.JoinHostPort("127.0.0.1", port)), key...)
		r.warn("%s: this machine doesn't have the address %s, so only it can reach port %s. "+
			"To change that, run writ setup", yamledit.Path(key), host, port)
	}
	fit(r.conf.Listen, "listen")
	fit(r.conf.Serve.ProxmoxListen, "serve", "proxmox_listen")
}

func (r *restoration) warn(format string, args ...any) {
	r.result.Warnings = append(r.result.Warnings, fmt.Sprintf(format, args...))
}
