// Package archive writes and reads the file of writ backup. It is a gzipped tar file, so that people can also unpack it by hand:
//
//	writ-backup.json   the Manifest, always first
//	files/PATH         configuration, policy, credentials and tokens, under their absolute paths
//	ledger/            a copy of the ledger
//	changes/           the gateway's record of changes
//
// The checksum of gzip reveals damage. Without gzip, only the ledger has checksums.
// Nothing proves who made a file, so the reader trusts none of its names.
package archive

import (
	"io/fs"
	"time"
)

// Names in the file.
const (
	// ManifestName holds the Manifest.
	ManifestName = "writ-backup.json"
	// FilesFolder holds the files that the configuration names.
	FilesFolder = "files"
	// LedgerFolder holds the ledger.
	LedgerFolder = "ledger"
	// ChangesFolder holds the changes.
	ChangesFolder = "changes"
)

// format changes when older versions must not restore a file.
const format = 1

// maxFilesBytes bounds the manifest and the files, which are read into memory.
const maxFilesBytes = 64 << 20

// maxEntries bounds the number of names in a backup.
const maxEntries = 100_000

// serviceUser stands for the service's user and group, whose numbers differ between machines.
const serviceUser = "writ"

// A Manifest describes a backup.
type Manifest struct {
	Format   int       `json:"format"`
	MadeAt   time.Time `json:"made_at"`
	Machine  string    `json:"machine"`
	Ledger   string    `json:"ledger"`   // its id
	Position uint64    `json:"position"` // of its last event
	Config   string    `json:"config"`   // absolute path of the configuration
	Files    []string  `json:"files"`    // absolute paths, including Config
	// PolicyInForce means that the policy among the files is no draft. Earlier versions took the file as it was.
	PolicyInForce bool `json:"policy_in_force,omitempty"`
}

// A File is a small file of the installation.
type File struct {
	Path string // absolute
	Data []byte
	Mode fs.FileMode
	// ServiceOwns and ServiceGroup report whether the file has the service's user and group.
	ServiceOwns, ServiceGroup bool
}
