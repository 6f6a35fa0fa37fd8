// Package renewal passes the result of the certificate's renewal, which a timer runs as root, on to the service.
package renewal

import (
	"errors"
	"io/fs"
	"path/filepath"

	"go.yaml.in/yaml/v4"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/attention"
)

// Files beside the configuration.
const (
	// SourceName says where the service's copy of the certificate comes from.
	SourceName = "certificate-source.yaml"
	// resultName has the result of the last run. The file's time is that of the run, so its text only changes with a failure.
	resultName = "certificate-renewal.yaml"
)

type result struct {
	Failures int    `yaml:"failures"` // in a row
	Error    string `yaml:"error,omitempty"`
}

// Record saves the result of a run.
func Record(c *config.Config, folder string, failure error) error {
	var r result
	if failure != nil {
		before, _, _ := Last(folder) // without it, the count starts again
		r = result{before.Failures + 1, failure.Error()}
	}
	text, err := yaml.Dump(r)
	if err != nil {
		return err
	}
	const head = "# The last run of writ setup --renew-certificate, for writ status.\n"
	return files.ReplaceForOwnerOf(c.Store.HighWater, filepath.Join(folder, resultName), append([]byte(head), text...))
}

// Last returns the last run. It is false if there was none since setup chose the certificate's source, or if there is no source.
func Last(folder string) (_ attention.Renewal, found bool, _ error) {
	path := filepath.Join(folder, resultName)
	source, ran := files.Stat(filepath.Join(folder, SourceName)), files.Stat(path)
	if source == nil || ran == nil || ran.ModTime().Before(source.ModTime()) {
		return attention.Renewal{}, false, nil
	}
	var r result
	if _, err := files.ReadYAML(path, &r); errors.Is(err, fs.ErrNotExist) {
		return attention.Renewal{}, false, nil
	} else if err != nil {
		return attention.Renewal{}, false, err
	}
	return attention.Renewal{At: ran.ModTime(), Failures: r.Failures, Error: r.Error}, true, nil
}
