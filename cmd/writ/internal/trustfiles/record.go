package trustfiles

import (
	"errors"
	"os"

	"go.yaml.in/yaml/v4"

	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// ReadRecord reads a record. A missing file trusts nothing.
func ReadRecord(path string) (hosttrust.Record, error) {
	var r hosttrust.Record
	if _, err := files.ReadYAML(path, &r); err != nil && !errors.Is(err, os.ErrNotExist) {
		return hosttrust.Record{}, err
	}
	return r, nil
}

const recordHead = "# The certificates that writ accepts from the nodes. writ setup and writ trust keep this file, and the\n" +
	"# service follows it without a restart. It holds no secret, but its writers choose where credentials go.\n"

// WriteRecord replaces the file. Everyone may read it, so that the service can read it without owning it.
func WriteRecord(path string, r hosttrust.Record) error {
	text, err := yaml.Dump(r)
	if err != nil {
		return err
	}
	text = append([]byte(recordHead), text...)
	if files.Holds(path, string(text)) {
		return nil
	}
	return files.ReplaceWithMode(path, text, 0o644)
}
