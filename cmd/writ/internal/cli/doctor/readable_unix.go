//go:build unix

package doctor

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// checkReadable finds files that root can read, but the service can't. The service's user owns the high-water mark.
func (dr *doctor) checkReadable(ctx context.Context) {
	mark := files.Stat(dr.conf.Store.HighWater)
	if mark == nil {
		mark = files.Stat(filepath.Dir(dr.conf.Store.HighWater))
	}
	if mark == nil || os.Geteuid() != 0 {
		return // other users find out by reading the files themselves
	}

	owner, ok := mark.Sys().(*syscall.Stat_t)
	if !ok || owner.Uid == 0 {
		return
	}

	name, as := credentialOf(owner)
	for _, path := range dr.conf.Files() {
		// Only the system knows what links, parent folders and access lists add up to.
		probe := exec.CommandContext(ctx, "/bin/sh", "-c", `test -r "$1"`, "sh", path) //nolint:gosec // the path is an argument, not code
		probe.SysProcAttr = &syscall.SysProcAttr{Credential: as}
		probe.Dir = "/"
		probe.Env = []string{}
		if exit, ok := errors.AsType[*exec.ExitError](probe.Run()); ok && exit.ExitCode() == 1 {
			remedy := "chown " + name + " " + files.ShellQuote(path) +
				"\nIf a folder above it is closed to " + name + ", use a copy in another folder"
			dr.diagnosis.add(Fail, "files", remedy, "the service's user, %s, can't read %s", name, path)
		}
	}
}

// credentialOf returns the name and groups of a file's owner. Users of containers have no account.
func credentialOf(owner *syscall.Stat_t) (string, *syscall.Credential) {
	name, as := strconv.Itoa(int(owner.Uid)), &syscall.Credential{Uid: owner.Uid, Gid: owner.Gid}
	account, err := user.LookupId(name)
	if err != nil {
		return name, as
	}
	groups, _ := account.GroupIds()
	for _, g := range groups {
		if id, err := strconv.ParseUint(g, 10, 32); err == nil {
			as.Groups = append(as.Groups, uint32(id))
		}
	}
	return account.Username, as
}
