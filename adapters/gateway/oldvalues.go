package gateway

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// unprotected are the old values of a backup without protection.
const unprotected = "protected=0"

// readOld adds to c.Old what a host-call replaces or depends on. It returns the digest of the
// configuration that the call changes, if that has one.
func readOld(ctx context.Context, s changeReader, c op.Call) (digest string, err error) {
	var now map[string]string
	switch t := c.Target(); {
	case c.IsBackup():
		return "", readBackupsAtRisk(ctx, s.caller, c)
	case c.Topic == class.DiskReassign:
		return readDiskAndReceiver(ctx, s, c)
	case c.Topic == class.Unprotection:
		name := "protection"
		if t.Volume != "" {
			name = "protected"
		}
		now, err = readSettings(ctx, s, c.At)
		c.Old.Set(name, "0")
		if now[name] != "" {
			c.Old.Set(name, now[name])
		}
		return now["digest"], err
	case c.Topic == class.VMIDReuse:
		return "", readNextID(ctx, s, c)
	case c.Topic == class.ReplicationRemoval && t.Guest != nil:
		return readDrives(ctx, s, c)
	case c.Topic == class.ReplicationRemoval:
		return "", readNamed(ctx, s, c.At, c.Old, "target")
	case c.Topic == class.CephCopies:
		return "", readNamed(ctx, s, c.At+"/status", c.Old, "size", "min_size", "crush_rule")
	case c.Storage() == "":
		return "", nil
	case c.Method != http.MethodPost:
		if now, err = readSettings(ctx, s, c.At); err != nil {
			return "", err
		}
	}

	for name, value := range now {
		if call.MayBeSigned(name) && name != "next-run" && c.Named[name] == "" {
			c.Old.Set(name, value)
		}
	}
	if !c.IsJob() {
		return now["digest"], nil
	}

	// A job without its own retention uses that of its storage. Reading the storage needs a right that editing a job doesn't need.
	storage, err := readSettings(ctx, s.caller, "/storage/"+c.Storage())
	if no, ok := errors.AsType[*Refusal](err); ok && no.Status == http.StatusForbidden {
		return "", nil
	}
	if retention := storage["prune-backups"]; retention != "" {
		c.Old.Set(op.OldRetention, retention)
	}
	return "", err
}

// readNextID is readOld for the option next-id. The host hides it without an error from those who lack Sys.Audit, which may be the
// caller or the service (pve-manager Cluster.pm#get_options).
func readNextID(ctx context.Context, s changeReader, c op.Call) error {
	for _, reader := range []dataReader{s.caller, serviceReader{s.g}} {
		now, err := readSettings(ctx, reader, c.At)
		if err != nil && !isForbidden(err) {
			return err
		}
		if option, shown := now["next-id"]; shown {
			c.Old.Set("next-id", option)
			break
		}
	}
	return nil
}

// A serviceReader reads as the service.
type serviceReader struct{ g *Gateway }

// Read implements dataReader.
func (r serviceReader) Read(ctx context.Context, path, query string, into any) error {
	return r.g.readAsService(ctx, path, query, into)
}

// readNamed adds some settings of an object to old.
func readNamed(ctx context.Context, s dataReader, at string, old url.Values, names ...string) error {
	now, err := readSettings(ctx, s, at)
	if err != nil {
		return err
	}
	for _, name := range names {
		old.Set(name, now[name])
	}
	return nil
}

// identityIn finds what identifies a guest in the values of its configuration.
var identityIn = regexp.MustCompile(`(?:^|,)(?:uuid|hwaddr)=([0-9A-Fa-f:-]+)`)

// readDiskAndReceiver is readOld for a disk that is reassigned. VMIDs are reused, so it also identifies the guest that gets it.
func readDiskAndReceiver(ctx context.Context, s dataReader, c op.Call) (digest string, _ error) {
	guest := path.Dir(c.At)
	from, err := readSettings(ctx, s, guest+"/config")
	if err != nil {
		return "", err
	}
	to, err := readSettings(ctx, s, path.Dir(guest)+"/"+c.Form.Get("target-vmid")+"/config")
	if err != nil {
		return "", err
	}

	disk := c.Form.Get("disk") + c.Form.Get("volume")
	if !diskName.MatchString(disk) || from[disk] == "" {
		return "", &Refusal{Status: http.StatusBadRequest, Text: fmt.Sprintf("the guest has no disk %.32q", disk)}
	}

	identity := []string{to["vmgenid"]}
	for _, name := range slices.Sorted(maps.Keys(to)) {
		if m := identityIn.FindStringSubmatch(to[name]); m != nil && (name == "smbios1" || networkIn.MatchString(name)) {
			identity = append(identity, m[1])
		}
	}

	// The text must not change, and an older guest can gain a uid at any time. A container with a creation time has had its uid
	// from the start. A machine has its UUID and generation id instead.
	isContainer := to["rootfs"] != ""
	if isContainer && strings.Contains(to["meta"], "ctime=") {
		uid, rtime := registrationIn(to["meta"])
		identity = append(identity, fmt.Sprintf("uid=%s rtime=%d", uid, rtime))
	}

	c.Old.Set(disk, from[disk])
	c.Old.Set("target-name", to["name"]+to["hostname"])
	c.Old.Set("target-identity", strings.TrimSpace(strings.Join(identity, " ")))
	return from["digest"], nil
}

var diskName = regexp.MustCompile(`^(?:rootfs|(?:scsi|virtio|sata|ide|efidisk|tpmstate|unused|mp)[0-9]+)$`)

// readSettings returns an object of the host with each value in the form of a parameter. Equal settings have equal texts.
func readSettings(ctx context.Context, s dataReader, at string) (map[string]string, error) {
	var values map[string]any
	if err := s.Read(ctx, at, "", &values); err != nil {
		return nil, err
	}
	settings := make(map[string]string, len(values))
	for name, value := range values {
		settings[name] = asParameter(value)
		if name == "content" || name == "nodes" { // the host lists them in random order
			settings[name] = strings.Join(slices.Sorted(strings.SplitSeq(settings[name], ",")), ",")
		}
	}
	return settings, nil
}

func asParameter(value any) string {
	var parts []string
	switch value := value.(type) {
	case string:
		return value
	case float64:
		return strconv.FormatFloat(value, 'f', -1, 64)
	case bool:
		return map[bool]string{false: "0", true: "1"}[value]
	case []any:
		for _, item := range value {
			parts = append(parts, asParameter(item))
		}
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			parts = append(parts, name+"="+asParameter(value[name]))
		}
	}
	return strings.Join(parts, ",")
}
