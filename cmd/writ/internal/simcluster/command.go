package simcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// NewCommand returns the command pvesim.
func NewCommand(c *console.Console) *cobra.Command {
	var f Options
	var dir string
	cmd := &cobra.Command{
		Use:   "pvesim",
		Short: "Run a simulated Proxmox VE cluster, to try writ on",
		Long: `Runs a Proxmox VE cluster that exists only in memory, until it is interrupted. Below /sim/ it has
an interface for tests: GET /sim/guests, /sim/effects (what really happened), /sim/requests,
POST /sim/faults, /sim/upgrade ({"release": "9.3"}) and /sim/options ({"next-id": "unique=1"}).
POST /sim/nodes/NODE switches a node off with {"up": false}, and on again with {"up": true}.
Its field "corosync" takes running, stopped, never-started, removed or founded (pvecm create).
{"member": false} is pvecm delnode, true is pvecm add, and {"add_qdevice": true} adds a QDevice.
The interface has no authentication, so keep it on loopback.

To reuse a VMID after its guest is destroyed, add another guest with that number. POST /sim/guests takes it as JSON:
{"vmid": 100, "name": "next", "disks": ["local-lvm:8"], "macs": [""]}. The new guest has its own identity.
With "pool", it joins a resource pool. Create that first through the host's API, with POST /api2/json/pools.

With --dir it writes the files that clients need to a folder, which writ init --pvesim reads.
Started again with the same folder, it uses the same address, and all guests exist again.

POST /sim/faults takes a JSON object with a kind, and returns its id. A fault occurs once, or as
often as times says (-1: always). GET /sim/faults counts the hits of each fault.
POST /sim/faults/ID/release ends a fault, and continues what it holds.

Faults of tasks, selected by vmid, task_type, node and stage (default: the first). A destroy has
stages such as start, lock, check, free:0 (its first disk) and unlink. An unknown stage never hits.
  task-fail      the task fails, with an optional text
  task-hold      the task waits until it is released
  task-delay     the stage takes as long as delay, such as "30s"
  task-kill      the task dies without a result
  task-forget    the host forgets the task once it has ended

Faults of requests, selected by method, node and path, such as "/nodes/*/qemu/100":
  answer         the host replies with status. With "after": true, it runs the request first
  cut            the connection breaks. With "after": true, only the reply is lost
  hold           the request waits at a point: arrival, queue, fork, lock or reply
  repeat         the request arrives a second time, after delay
  active-lock    the task runs, but the reply is 500
  no-worker      the task is listed but does nothing, and the reply is 500
  bad-upid       the reply has text in place of the task's id

Faults of volumes, selected by volume, such as "*vm-100-disk-0":
  volume-stuck   removing the volume fails, with an optional text
  volume-busy    the volume is in use, so only its snapshots can be removed
  snapshot-held  ZFS holds the snapshot that the member snapshot names`,
		Example: `  writ pvesim --dir sim --nodes pve1,pve2 --listen-each --guests 5
  curl -s http://127.0.0.1:PORT/sim/guests          # with --http
  curl -s http://127.0.0.1:PORT/sim/faults -d '{"kind":"task-fail","vmid":100}'`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("listen") && !f.ListenEach && dir != "" {
				f.Listen = cmp.Or(FormerAddress(dir), f.Listen)
			}
			err := f.run(cmd.Context(), c, dir)
			if errors.Is(err, syscall.EADDRINUSE) {
				return fmt.Errorf("%w. If a cluster is already running there, use it or stop it. "+
					"To pick a free port, pass --listen 127.0.0.1:0", err)
			}
			if isAboutAddress(err) {
				return fmt.Errorf("--listen: %w. Give an address of this machine and a port, such as 127.0.0.1:8006", err)
			}
			return err
		},
	}

	fl := cmd.Flags()
	fl.StringVar(&f.Listen, "listen", "127.0.0.1:0",
		"address and port of the first node; port 0 picks a free port, or the one last used with --dir. "+
			"Further addresses, as in 127.0.0.1:8006,127.0.0.2, belong to the next nodes")
	fl.StringVar(&dir, "dir", "",
		"folder for a configuration, token secret, password and certificate authority (default: a new temporary one)")
	fl.StringSliceVar(&f.Nodes, "nodes", []string{"pve1"}, "names of the nodes")
	fl.StringVar(&f.Release, "release", "9.2", "version of Proxmox VE to behave as: 9.2 or 9.3")
	fl.BoolVar(&f.ZFS, "zfs", false, "add the ZFS storage local-zfs to the storages local and local-lvm")
	fl.BoolVar(&f.ListenEach, "listen-each", false, "let every node listen, on the ports after the first or on free ones")
	fl.IntVar(&f.Guests, "guests", 3, "initial number of guests, starting at VMID 100; every third is a container")
	fl.Uint64Var(&f.Seed, "seed", 1, "seed for UUIDs and other random values; the same seed creates the same cluster")
	fl.BoolVar(&f.PlainHTTP, "http", false, "plain HTTP, without TLS")
	fl.DurationVar(&f.TaskTime, "task-time", 200*time.Millisecond, "how long each stage of a task takes")
	fl.DurationVar(&f.AuthDelay, "auth-delay", 3*time.Second, "delay before a 401 response")
	return cmd
}

// isAboutAddress reports whether an address is malformed, unknown, or can't be listened on.
func isAboutAddress(err error) bool {
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		return failed.Op == "listen"
	}
	return errors.As(err, new(*net.AddrError)) || errors.As(err, new(*net.DNSError))
}

func (f Options) run(ctx context.Context, c *console.Console, named string) (err error) {
	dir, err := clusterFolder(named)
	if err != nil {
		return err
	}
	if named == "" {
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	ready, stop, err := f.Start(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	if err := c.Show(ready, ready.Text); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}
