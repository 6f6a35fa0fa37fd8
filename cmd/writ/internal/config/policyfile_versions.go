package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/op"
)

// PolicyVersions returns the folder in which commands keep the versions of a policy file, for auditors.
func PolicyVersions(path string) string {
	return strings.TrimSuffix(path, filepath.Ext(path)) + "-versions"
}

// IsPolicyVersion reports whether a file is one of the kept versions of a policy file, by its name.
func IsPolicyVersion(policy, path string) bool {
	name := strings.ToLower(filepath.Base(path))
	isYAML := strings.HasSuffix(name, ".yaml") || strings.HasSuffix(name, ".yml")
	return isYAML && !strings.HasPrefix(name, ".") && filepath.Dir(path) == filepath.Clean(PolicyVersions(policy))
}

// KeptPolicies returns the paths of the kept versions of a policy file.
func KeptPolicies(policy string) (paths []string, err error) {
	folder := PolicyVersions(policy)
	entries, err := os.ReadDir(folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, files.Error("read", folder, err)
	}
	for _, entry := range entries {
		if path := filepath.Join(folder, entry.Name()); !entry.IsDir() && IsPolicyVersion(policy, path) {
			paths = append(paths, path)
		}
	}
	return paths, nil
}

// ReplacePolicy replaces a policy file, and keeps a copy of the old version. It also keeps the new one, which people
// may overwrite in an editor. Commands use it through package policychange.
func ReplacePolicy(path string, text []byte) error {
	if err := KeepPolicy(path); err != nil {
		return err
	}
	file, err := filepath.EvalSymlinks(path) // a link to the file stays a link
	if err != nil {
		return files.Error("read", path, err)
	}
	if err := files.Replace(file, text); err != nil {
		return err
	}
	// The change is made, and the caller must put it in force. The next change tries this copy again, and reports errors.
	_ = KeepPolicy(path)
	return nil
}

// KeepPolicy copies a policy file to PolicyVersions, unless this version is already there. The empty template needs no copy.
func KeepPolicy(path string) error {
	if policy, err := ReadPolicy(path); err == nil && policy.Document.IsTemplate() {
		return nil
	}

	info, err := os.Stat(path)
	if err != nil {
		return files.Error("read", path, err)
	}
	text, err := files.Read(path, files.MaxYAMLBytes)
	if err != nil {
		return err
	}

	name := fmt.Sprintf("%s-%.12s.yaml", info.ModTime().UTC().Format("2006-01-02-150405"), op.DigestOf(text).String())
	copied := filepath.Join(PolicyVersions(path), name)
	if files.Stat(copied) != nil {
		return nil
	}

	err = files.MakeFolder(filepath.Dir(copied))
	if err == nil {
		err = files.Replace(copied, text) // atomic, so a crash leaves no partial copy under this name
	}
	if err != nil {
		return fmt.Errorf("%s was not changed, because its present version can't be kept: %w", path, err)
	}
	return nil
}
