package trustfiles

import (
	"maps"
	"reflect"

	"go.yaml.in/yaml/v4"

	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// A memory is the file in which the service keeps what nodes have vouched for. Without it, a restart would lose the cluster
// once every node has replaced its certificate.
type memory struct {
	// Under is the record from which this trust derives. It ends when an administrator changes the record.
	Under        hosttrust.Record  `yaml:"under"`
	Fingerprints map[string]string `yaml:"fingerprints"` // by address
}

// memoryPath is beside the high-water mark, where every service can write.
func memoryPath(c *config.Config) string {
	if c.Store.HighWater == "" {
		return ""
	}
	return c.Store.HighWater + ".vouched"
}

// readMemory never returns nil. A file that can't be read only means that other nodes are asked again.
func readMemory(path string, under hosttrust.Record) map[string]string {
	fingerprints := make(map[string]string)
	if path == "" || len(under.Nodes) == 0 {
		return fingerprints
	}
	var m memory
	if _, err := files.ReadYAML(path, &m); err == nil && reflect.DeepEqual(m.Under, under) {
		maps.Copy(fingerprints, m.Fingerprints)
	}
	return fingerprints
}

func writeMemory(path string, m memory) error {
	text, err := yaml.Dump(m)
	if err != nil {
		return err
	}
	return files.Replace(path, text)
}
