package signing

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// standingTerms is the file for --standing. Everything else comes from flags.
type standingTerms struct {
	Client  string          `yaml:"client"`
	Classes []op.Class      `yaml:"classes"`
	On      standingOn      `yaml:"on,omitempty"`
	Only    standingOnly    `yaml:"only,omitempty"`
	Guests  []standingGuest `yaml:"guests,omitempty"`
	Kept    []standingGuest `yaml:"kept,omitempty"`
	Undo    string          `yaml:"undo,omitempty"`
	Limits  []standingLimit `yaml:"limits"`
}

type standingOn struct {
	VMIDs    []string `yaml:"vmids,omitempty"`
	Pools    []string `yaml:"pools,omitempty"`
	Storages []string `yaml:"storages,omitempty"`
}

type standingOnly struct {
	Own   bool     `yaml:"own,omitempty"`
	Names []string `yaml:"names,omitempty"`
	Tags  []string `yaml:"tags,omitempty"`
	Nodes []string `yaml:"nodes,omitempty"`

	OwnSnapshots bool     `yaml:"own_snapshots,omitempty"`
	Snapshots    []string `yaml:"snapshots,omitempty"`
}

type standingLimit struct {
	Ops int    `yaml:"ops"`
	Per string `yaml:"per,omitempty"`
}

// A standingGuest only needs type and VMID if the host is read.
type standingGuest struct {
	Type       op.GuestType `yaml:"type"`
	VMID       int          `yaml:"vmid"`
	SMBIOSUUID string       `yaml:"smbios_uuid,omitempty"`
	VMGenID    string       `yaml:"vmgenid,omitempty"`
	Name       string       `yaml:"name,omitempty"`
	MACs       []string     `yaml:"macs,omitempty"`
	UID        string       `yaml:"uid,omitempty"`
	RTime      int64        `yaml:"rtime,omitempty"`
}

// isOther reports whether the command makes another document than a writ.
func (f *signFlags) isOther() bool { return f.standing != "" || f.unfreeze > 0 }

// checkOther validates flags for other documents than writs.
func (f *signFlags) checkOther(cmd *cobra.Command) error {
	if err := console.OneOf(cmd, "standing", "unfreeze"); err != nil {
		return err
	}
	if cmd.Flags().Changed("undo") && f.undo == "" { // an unset shell variable
		return console.Usagef("--undo is empty, and guests would be destroyed at once: give a time such as 14d")
	}
	onlyForWrits := []string{"class", "qemu", "lxc", "volume", "pool", "disk", "node", "strict", "plan", "purge", "force"}
	for _, name := range append(writfile.ExpectFlagNames(), onlyForWrits...) {
		if fl := cmd.Flags().Lookup(name); fl != nil && fl.Changed {
			return console.Usagef("--%s can't be combined with --standing or --unfreeze", name)
		}
	}
	return cmp.Or(f.Check(cmd), f.checkAudience(cmd), f.host.Check(cmd))
}

// signOther signs a standing order or the end of a freeze.
func (a *app) signOther(ctx context.Context, f signFlags) error {
	from, until, err := f.Times(a.Now())
	if err != nil {
		return err
	}
	nonce := writfile.NewNonce()
	if f.nonce != "" {
		if nonce, err = op.ParseNonce(f.nonce); err != nil {
			return console.Usagef("--nonce: %v", err)
		}
	}

	var name string
	var raw []byte
	if f.unfreeze > 0 {
		u := signedop.Unfreeze{
			Version:     signedop.UnfreezeVersion,
			Nonce:       nonce,
			Audience:    f.audience,
			Freeze:      f.unfreeze,
			Role:        f.role,
			RequestedBy: f.RequestedBy,
			NotBefore:   from,
			ExpiresAt:   until,
			Reason:      f.Reason,
		}
		name = fmt.Sprintf("freeze-%d.unfreeze", f.unfreeze)
		raw, err = signedop.SealUnfreeze(u)
	} else {
		s := signedop.StandingOrder{
			Version: signedop.StandingOrderVersion, Nonce: nonce, Audience: f.audience, Role: f.role, RequestedBy: f.RequestedBy,
			NotBefore: from, ExpiresAt: until, Reason: f.Reason,
		}
		if err := a.fillStanding(ctx, f, &s); err != nil {
			return err
		}
		name = writfile.StandingFileName(s)
		raw, err = signedop.SealStandingOrder(s)
	}
	if err != nil {
		return fmt.Errorf("this can't be signed: %w", err)
	}

	f.Out = cmp.Or(f.Out, name)
	if err := f.CheckNew(); err != nil {
		return err
	}

	file, err := writfile.ParseFile(raw)
	if err != nil {
		return err
	}
	fmt.Fprintf(a.Err, "\nRead this before you sign it. It %s:\n\n", file.Verb())
	file.Describe(console.SafeWriter{W: a.Err}, a.Now())
	a.showEffect(ctx, file, f.host.Config)
	fmt.Fprintln(a.Err)

	signed, err := a.signFile(ctx, f, raw)
	if err != nil {
		return err
	}
	return a.Show(signed, signed.Text)
}

// fillStanding adds the terms, and reads the identity of listed guests from the host.
func (a *app) fillStanding(ctx context.Context, f signFlags, s *signedop.StandingOrder) error {
	var t standingTerms
	if _, err := files.ReadYAML(f.standing, &t); err != nil {
		return err
	}

	s.Client = t.Client
	s.Classes = t.Classes
	s.Undo = cmp.Or(f.undo, t.Undo)
	s.On = signedop.On(t.On)
	s.Only = signedop.Only(t.Only)
	for _, l := range t.Limits {
		s.Limits = append(s.Limits, signedop.Limit{Ops: l.Ops, Per: inOneUnit(l.Per)})
	}

	var err error
	if s.Guests, err = a.identities(ctx, f, t.Guests); err != nil {
		return err
	}
	if s.Kept, err = a.identities(ctx, f, t.Kept); err != nil {
		return err
	}
	if s.Kept != nil {
		s.SignedAt = a.Now().UTC().Truncate(time.Second)
	}

	if err := s.Check(); err != nil {
		return fmt.Errorf("%s: this can't be allowed: %w", f.standing, err)
	}
	if err := gate.CheckStandingOrder(*s); err != nil {
		return fmt.Errorf("%s: this can't be allowed: %w", f.standing, err)
	}
	return nil
}

// identities returns the identities of listed guests. They are read from the host if the command line names one. The default
// configuration only serves for guests that the terms don't identify.
func (a *app) identities(ctx context.Context, f signFlags, guests []standingGuest) (all []signedop.GuestIdentity, err error) {
	for _, g := range guests {
		id := signedop.GuestIdentity{
			Type:       g.Type,
			VMID:       g.VMID,
			SMBIOSUUID: g.SMBIOSUUID,
			VMGenID:    g.VMGenID,
			Name:       g.Name,
			MACs:       g.MACs,
		}
		id.UID, id.RTime = g.UID, g.RTime
		isIdentified := cmp.Or(g.SMBIOSUUID, g.VMGenID, g.Name, g.UID) != "" || len(g.MACs) > 0
		if f.host.Given() || (f.site.Given() && !isIdentified) {
			if id, err = a.identityOnHost(ctx, f.site, op.Guest{Type: g.Type, VMID: g.VMID}); err != nil {
				return nil, err
			}
		}
		all = append(all, id)
	}
	return all, nil
}

// inOneUnit converts a duration to whole minutes, hours or days, as in signed documents. It returns
// others unchanged, to be rejected.
func inOneUnit(per string) string {
	if _, err := (signedop.Limit{Per: per}).Period(); err == nil {
		return per
	}
	span, err := text.ParseDuration(per)
	if err != nil || span <= 0 {
		return per
	}
	for _, unit := range []struct {
		name string
		time time.Duration
	}{{"d", 24 * time.Hour}, {"h", time.Hour}, {"m", time.Minute}} {
		if span%unit.time == 0 {
			return strconv.FormatInt(int64(span/unit.time), 10) + unit.name
		}
	}
	return per
}

func (a *app) identityOnHost(ctx context.Context, flags pvehost.Flags, g op.Guest) (signedop.GuestIdentity, error) {
	host, err := flags.Open()
	if err != nil {
		return signedop.GuestIdentity{}, err
	}
	defer host.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	node, err := pvehost.FindNode(ctx, host, g, "")
	if err != nil {
		return signedop.GuestIdentity{}, err
	}
	seen, err := host.ReadGuest(ctx, op.Target{Node: node, Guest: &g})
	if err != nil {
		return signedop.GuestIdentity{}, err
	}
	id, err := signedop.IdentityOf(seen)
	if err != nil {
		return id, fmt.Errorf("guest %d can't be listed, "+
			"because it can't be distinguished from a later one with the same VMID: %w", g.VMID, err)
	}
	return id, nil
}
