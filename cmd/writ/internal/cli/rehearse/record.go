package rehearse

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// A record lists the test guests that may exist. It is a file, and not a mark on the guests, because clones copy marks, and
// because users of the host could mark any guest.
type record struct {
	path    string
	entries []entry
	// close releases the lock that keeps a second rehearsal from removing the guests of this one.
	close func()
}

const maxRecordBytes = 1 << 20

// openRecord locks and reads the record, which is beside the service's socket.
func openRecord(conf *config.Config) (*record, error) {
	stem := strings.TrimSuffix(conf.SocketPath(), ".sock") + "-rehearsal"
	unlock, err := files.TryLock(stem + ".lock")
	if err != nil {
		return nil, fmt.Errorf("only one rehearsal can run at a time: %w", err)
	}
	r := &record{path: stem + ".json", close: unlock}
	if files.Missing(r.path) {
		return r, nil
	}
	data, err := files.Read(r.path, maxRecordBytes)
	if err != nil {
		unlock()
		return nil, err
	}
	if err := json.Unmarshal(data, &r.entries); err != nil {
		unlock()
		return nil, fmt.Errorf("%s is damaged: %w\n"+
			"Delete it, and remove the guests named writ-rehearsal-… with writ request", r.path, err)
	}
	return r, nil
}

// add returns once the entries are on disk.
func (r *record) add(entries ...entry) error {
	r.entries = append(r.entries, entries...)
	return r.save()
}

func (r *record) forget(e entry) error {
	r.entries = slices.DeleteFunc(r.entries, func(other entry) bool { return other.Expect == e.Expect })
	return r.save()
}

func (r *record) save() error {
	data, err := json.Marshal(r.entries)
	if err != nil {
		return err
	}
	return files.Replace(r.path, append(data, '\n'))
}
