package approvals

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/client"
	"github.com/writ-pve/writ/cmd/writ/console"
	"github.com/writ-pve/writ/domain/op"
)

func newBinCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "bin", Short: "List the guests in the recycle bin",
		Long: `If a rule of the policy says undo: 14d, guests that people want destroyed first spend 14 days in
the recycle bin, switched off and protected. Until their day, writ keep takes them out.`,
	}
	var f client.Flags
	ls := &cobra.Command{
		Use: "ls", Short: "List the guests in the recycle bin, the next to be destroyed first", Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := f.Open()
			if err != nil {
				return err
			}
			list, err := c.Bin(cmd.Context())
			if err != nil {
				return err
			}
			return a.Show(list, func(w io.Writer) { binText(w, list, a.Now()) })
		},
	}
	f.Register(ls)
	cmd.AddCommand(ls)
	return cmd
}

func binText(w io.Writer, list requests.RecycledList, now time.Time) {
	w = console.SafeWriter{W: w}
	if len(list.Guests) == 0 {
		fmt.Fprintln(w, "The recycle bin is empty.")
		return
	}
	t := console.NewTable(w)
	fmt.Fprintln(t, "GUEST\tDESTROYED\tSIZE\tFOR\tREASON")
	for i := range list.Guests {
		g, size := &list.Guests[i], "unknown"
		if g.Size > 0 {
			size = console.HumanBytes(g.Size)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", client.TargetText(g.Target, g.Name), destroyed(g, now), size, console.OneLine(g.RequestedBy), console.OneLine(g.Reason))
	}
	_ = t.Flush()
	for i := range list.Guests {
		if g := &list.Guests[i]; g.Why != "" && (g.Missing == "" || g.NoBackup || g.Since.IsZero()) {
			fmt.Fprintf(w, "%s: %s\n", client.TargetText(g.Target, g.Name), g.Why)
		}
	}
}

// destroyed says when a guest is destroyed, or what is missing for that.
func destroyed(g *requests.RecycledGuest, now time.Time) string {
	day := g.DestroyedAt.Format("2006-01-02 15:04")
	switch {
	case g.State == "withdrawn":
		return "no: it is being kept"
	case g.State != "open":
		return "no: request it again, or keep it"
	case g.Missing != "" && g.NoBackup:
		return day + ", if approved and backed up"
	case g.Missing != "":
		return day + ", if approved"
	case g.NoBackup:
		return day + ", if backed up"
	case !g.DestroyedAt.After(now) && g.Why != "":
		return "not yet: see below"
	case !g.DestroyedAt.After(now):
		return "today, or as soon as possible"
	}
	return day
}

func newKeepCmd(a *app) *cobra.Command {
	var f client.Flags
	var qemu, lxc int
	var reason string
	cmd := &cobra.Command{
		Use:   "keep --qemu VMID|--lxc VMID",
		Short: "Take a guest out of the recycle bin",
		Long: `Keeps a guest that was to be destroyed. It gets its autostart back, loses its protection, and stays
switched off. The requester may keep it; others need a token with the scope void.

Exit codes:
  0  it is kept
  1  the service could not be asked, the guest isn't in the recycle bin, or the command failed
  2  the command line is wrong
  3  too late: it is being destroyed
  5  refused, with the reason
  8  undecided: keep it again`,
		Example: "  writ keep --qemu 110",
		Args:    console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			g := op.Guest{Type: op.QEMU, VMID: qemu}
			if lxc != 0 {
				g = op.Guest{Type: op.LXC, VMID: lxc}
			}
			if (qemu == 0) == (lxc == 0) {
				return console.Usagef("name exactly one guest, with either --qemu VMID or --lxc VMID")
			}
			c, err := f.Open()
			if err != nil {
				return err
			}
			list, err := c.Bin(cmd.Context())
			if err != nil {
				return err
			}
			for _, r := range list.Guests {
				if r.Target.Guest == nil || op.GuestType(r.Target.Guest.Type) != g.Type || r.Target.Guest.VMID != g.VMID {
					continue
				}
				o := postRequest(cmd.Context(), c, "/v1/requests/"+r.Nonce+"/withdraw", map[string]string{"reason": reason}, "Keep it again to be certain.")
				if o.Problem != nil {
					o.Code = client.ExitCodeOfVoid(o.Problem)
				}
				return a.showRequest(o, func(w io.Writer, kept *requests.OpRequest) {
					fmt.Fprintf(w, "kept: %s\n", client.TargetText(kept.Target, kept.Name))
					if kept.Why != reason {
						fmt.Fprintln(w, kept.Why) // also lists missing disks
					}
				})
			}
			// A guest that was restored from a backup can have the marks, but writ only changes guests that are on record.
			return fmt.Errorf("%s %d isn't in the recycle bin, or you may not see it there (writ bin ls). If it was restored from a backup made there, "+
				"remove its protection and the line in its notes in Proxmox VE", g.Type, g.VMID)
		},
	}
	f.Register(cmd)
	fl := cmd.Flags()
	fl.IntVar(&qemu, "qemu", 0, "the virtual machine")
	fl.IntVar(&lxc, "lxc", 0, "the container")
	fl.StringVar(&reason, "reason", "it is needed", "why, in one line, for the record")
	return cmd
}
