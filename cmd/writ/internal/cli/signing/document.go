package signing

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// document returns the document without expectations.
func (f signFlags) document(now time.Time) (signedop.Document, error) {
	in, err := f.what.Intent()
	switch {
	case err != nil:
		return signedop.Document{}, err
	case in.Class.Benign():
		return signedop.Document{}, console.Usagef(
			"--class %s: it is benign and is not ordered by a writ: writ submit --class %s", in.Class, in.Class)
	}

	d := signedop.Document{
		Version: signedop.Version, Audience: f.audience, Class: in.Class, Target: in.Target, Params: in.Params, Role: f.role,
		RequestedBy: f.RequestedBy, Reason: f.Reason,
	}
	if d.NotBefore, d.ExpiresAt, err = f.Times(now); err != nil {
		return signedop.Document{}, err
	}

	// Without this, the writ would seem newer than a keep that comes before its day. Other writs omit it, so that older
	// versions can read them.
	if signed := now.UTC().Truncate(time.Second); signed.Before(d.NotBefore) {
		d.SignedAt = signed
	}

	if f.nonce == "" {
		d.Nonce = writfile.NewNonce()
		return d, nil
	}
	n, err := op.ParseNonce(f.nonce)
	if err != nil {
		return signedop.Document{}, console.Usagef("--nonce: %v", err)
	}
	d.Nonce = n
	return d, nil
}

// explainMalformed adds the missing flag to an error about a document.
func (a *app) explainMalformed(f signFlags, err error) error {
	var bad *signedop.MalformedError
	if !errors.As(err, &bad) {
		return err
	}

	hints := map[string]string{
		"expect.volumes": "--expect-volume ID for each, or --no-volumes",
		"expect.smbios_uuid": "--expect-smbios-uuid, --expect-vmgenid or --expect-mac; " +
			"a machine that has none of them gets a generation id on its node by " +
			inventory.NewIdentity(op.Guest{Type: op.QEMU, VMID: f.what.QEMU}),
		"expect.name":         "--expect-name HOSTNAME",
		"expect.macs":         "--expect-mac ADDRESS for each, or --no-macs",
		"expect.digest":       "--expect-digest SHA1 or --expect-writ-id ID",
		"expect.snapshot":     "--expect-snapshot-time SECONDS",
		"expect.archive":      "--expect-size BYTES and, where its storage has it, --expect-volume-ctime SECONDS",
		"expect.volume":       "--expect-size BYTES and, where its storage has it, --expect-volume-ctime SECONDS",
		"expect.pool":         "--expect-size BYTES and --expect-member DEVICE for each",
		"expect.pool.members": "--expect-member DEVICE for each",
		"expect.plan":         "--expect-plan DIGEST",
		"expect.disk":         "--expect-size BYTES and --expect-serial or --expect-wwn",
		"params.snapshot":     "--snapshot NAME",
		"params.archive":      "--archive VOLUME-ID",
		"params.storage":      "--storage NAME",
		"audience":            "--audience AGENT/LEDGER",
		"requested_by":        "--requested-by",
		"role":                "--role",
	}

	if classes := f.what.ClassesFor(bad.Field); len(classes) > 0 {
		return fmt.Errorf("this can't be ordered: %s: %s (or give --class %s)", bad.Field, bad.Why, strings.Join(classes, " or "))
	}

	hint, ok := hints[bad.Field]
	readFromHost := f.host.Given() && strings.HasPrefix(bad.Field, "expect.")
	if !ok || readFromHost {
		return fmt.Errorf("this can't be ordered: %s: %s", bad.Field, bad.Why)
	}
	return fmt.Errorf("this can't be ordered: %s: %s (give %s)", bad.Field, bad.Why, hint)
}
