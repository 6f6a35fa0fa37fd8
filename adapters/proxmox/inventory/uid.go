package inventory

import (
	"context"
	"crypto/sha1" //nolint:gosec // the host's own digest of a configuration
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/domain/op"
)

// Since 9.3, the first write to a guest's configuration adds uid and rtime to its option meta. Even the lock of a backup does
// that (pve-guest-common AbstractConfig.pm#write_config). So whatever was recorded of a guest before must still match.

// readMeta reads the option meta. Like the host, it takes a malformed uid or rtime as missing.
func (c *GuestConfig) readMeta(meta string) error {
	if text, ok := Property(meta, "ctime"); ok {
		ctime, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return errors.New("the configuration's meta ctime is not a number of seconds")
		}
		c.Seen.CTime = ctime
	}
	uid, _ := Property(meta, "uid")
	if !op.IsUID(uid) {
		return nil
	}
	c.Seen.UID = uid
	text, _ := Property(meta, "rtime")
	if rtime, err := strconv.ParseUint(text, 10, 50); err == nil { // enough for the host's 15 digits
		c.Seen.RTime = int64(rtime)
	}
	return nil
}

// BeforeUID returns the configuration with the options that it had before the host added uid and rtime. Only Raw differs.
func (c *GuestConfig) BeforeUID() *GuestConfig {
	if c.Seen.UID == "" {
		return c
	}
	members := slices.DeleteFunc(strings.Split(c.Option("meta"), ","), func(member string) bool {
		return strings.HasPrefix(member, "uid=") || strings.HasPrefix(member, "rtime=")
	})
	before := *c
	before.Raw = maps.Clone(c.Raw)
	delete(before.Raw, "meta")
	if len(members) > 0 {
		before.Raw["meta"], _ = jsontext.AppendQuote(nil, strings.Join(members, ",")) // replaces invalid UTF-8
	}
	return &before
}

// CompareBeforeUID sets seen.DigestBeforeUID if a guest's configuration had a digest before it gained its uid, and has not
// changed otherwise. It only asks the host if the digests differ.
//
// The API doesn't return the file, so this writes the file again from its options, without the uid. An equal digest is then the
// proof, provided that the same text with the uid has the present digest. That fails, and proves nothing, if the API hides a part
// of the file: pending changes, or a machine's cloud-init state.
func (cl *Cluster) CompareBeforeUID(ctx context.Context, seen *op.Observed, digest string) error {
	if seen.UID == "" || digest == "" || digest == seen.Digest {
		return nil
	}
	g := op.Guest{Type: seen.Type, VMID: seen.VMID}
	config, err := cl.readConfig(ctx, seen.Node, g, "")
	if err != nil {
		return err
	}
	snapshots, err := cl.snapshotSections(ctx, seen.Node, g)
	if err != nil {
		return err
	}
	isWholeFile := fileDigest(config.section()+snapshots) == seen.Digest
	if isWholeFile && fileDigest(config.BeforeUID().section()+snapshots) == digest {
		seen.DigestBeforeUID = digest
	}
	return nil
}

func fileDigest(text string) string {
	sum := sha1.Sum([]byte(text)) //nolint:gosec // as above
	return hex.EncodeToString(sum[:])
}

// snapshotSections returns the end of a guest's file, which has its snapshots in the order of their names.
func (cl *Cluster) snapshotSections(ctx context.Context, node string, g op.Guest) (string, error) {
	rows, _, err := cl.Snapshots(ctx, node, g)
	if err != nil {
		return "", err
	}
	var names []string
	for _, row := range rows {
		names = append(names, row.Name)
	}
	slices.Sort(names)
	var text strings.Builder
	for _, name := range names {
		snapshot, err := cl.readConfig(ctx, node, g, "?snapshot="+url.QueryEscape(name))
		if err != nil {
			return "", err
		}
		text.WriteString("\n[" + name + "]\n" + snapshot.section())
	}
	return text.String(), nil
}

// section returns the options as the host writes them: the notes as comments, the options by name, and a container's raw
// options (pve-container LXC/Config.pm#write_pct_config, qemu-server QemuServer.pm#write_vm_config).
func (c *GuestConfig) section() string {
	var text strings.Builder
	for line := range strings.Lines(strings.TrimRight(c.Option("description"), "\n")) {
		text.WriteString("#" + escapeNote(strings.TrimSuffix(line, "\n")) + "\n")
	}
	for _, key := range slices.Sorted(maps.Keys(c.Raw)) {
		if !slices.Contains([]string{"description", "digest", "env", "lxc"}, key) {
			text.WriteString(key + ": " + c.Option(key) + "\n")
		}
	}
	const variable = "lxc.environment.runtime"
	for _, v := range strings.FieldsFunc(c.Option("env"), func(r rune) bool { return r == 0 }) {
		text.WriteString(variable + ": " + v + "\n")
	}
	var raw [][2]string
	_ = json.Unmarshal(c.Raw["lxc"], &raw) // most guests have none, and the digest shows if any are missing
	for _, option := range raw {
		if option[0] != variable {
			text.WriteString(option[0] + ": " + option[1] + "\n")
		}
	}
	return text.String()
}

// escapeNote returns a line of the notes as it is in the file (pve-common ParseUtils.pm#encode_text).
func escapeNote(line string) string {
	var text strings.Builder
	for _, b := range []byte(line) {
		printable := b >= ' ' && b <= '~'
		if printable && b != '%' && b != ':' {
			text.WriteByte(b)
		} else {
			fmt.Fprintf(&text, "%%%02X", b)
		}
	}
	return text.String()
}
