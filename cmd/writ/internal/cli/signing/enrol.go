package signing

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/domain/op"
)

type enrolFlags struct {
	qemu, lxc int
	host      pvehost.Flags
}

const enrolLong = `Marks a guest, so that it can be distinguished from a later one with the same VMID: it adds the
line writ-id:<32 hex digits> to the guest's description. Containers have no identity of their
own; with a mark, a writ for a container stays valid when its configuration changes. A guest
that has a mark keeps it.

With --config the mark is written as the service user, who gets the right from writ doctor's
commands. With --url the token needs VM.Audit and VM.Config.Options on the guest. Nothing is
written if the guest is changed at the same time.`

func newEnrolCmd(a *app) *cobra.Command {
	var f enrolFlags
	cmd := &cobra.Command{
		Use:     "enrol --lxc VMID|--qemu VMID",
		Short:   "Mark a guest, so that writs can be bound to it",
		Long:    enrolLong,
		Example: `  writ enrol --config writ.yaml --lxc 106`,
		Args:    console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case (f.qemu != 0) == (f.lxc != 0):
				return console.Usagef("which guest? Give --lxc VMID or --qemu VMID, one of them")
			case !f.host.Given():
				return console.Usagef("no host is named: give --config, or --url with --token-id and --token-secret-file")
			}
			if err := f.host.Check(cmd); err != nil {
				return err
			}
			return f.host.Explain(a.enrol(cmd.Context(), f))
		},
	}

	cmd.Flags().IntVar(&f.qemu, "qemu", 0, "VMID of the virtual machine")
	cmd.Flags().IntVar(&f.lxc, "lxc", 0, "VMID of the container")
	f.host.Register(cmd)
	return cmd
}

// An enrolResult is the output of enrol.
type enrolResult struct {
	Guest op.Guest `json:"guest"`
	proxmox.Enrolment
}

func (a *app) enrol(ctx context.Context, f enrolFlags) error {
	g := op.Guest{Type: op.QEMU, VMID: f.qemu}
	if f.lxc != 0 {
		g = op.Guest{Type: op.LXC, VMID: f.lxc}
	}
	host, err := f.host.OpenToWrite()
	if err != nil {
		return err
	}
	defer host.Close()
	node, err := pvehost.FindNode(ctx, host, g, "")
	if err != nil {
		return err
	}
	done, err := host.Enrol(ctx, op.Target{Node: node, Guest: &g})
	if err != nil {
		return err
	}
	e := enrolResult{Guest: g, Enrolment: done}
	return a.Show(e, e.text)
}

func (e enrolResult) text(w io.Writer) {
	if e.Already {
		fmt.Fprintf(w, "%s %d (node %s) was marked before: writ-id:%s. Nothing was written.\n",
			e.Guest.Type, e.Guest.VMID, e.Node, e.WritID)
		return
	}
	fmt.Fprintf(w, "%s %d (node %s) is marked: writ-id:%s\n", e.Guest.Type, e.Guest.VMID, e.Node, e.WritID)
}
