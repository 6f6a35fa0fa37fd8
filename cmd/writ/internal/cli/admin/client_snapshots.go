package admin

import (
	"context"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/domain/signedop"
)

// parseSnapshotNames splits the values of --snapshots at commas.
func parseSnapshotNames(values []string) (names []string, _ error) {
	for _, value := range values {
		for name := range strings.SplitSeq(value, ",") {
			name = strings.TrimSpace(name)
			if err := signedop.CheckSnapshotPattern(name); err != nil {
				return nil, console.Usagef("--snapshots: %v. Put it in single quotes, so that the shell doesn't expand it", err)
			}
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// showMatchingSnapshots prints the existing snapshots that an order covers by their names.
func showMatchingSnapshots(ctx context.Context, w io.Writer, c *config.Config, only signedop.Only, perDay int) {
	const readers, timeout = 8, 2 * time.Minute
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	fmt.Fprintf(w, "\nAnyone's snapshot named %s is covered, even if a person made it. Reading the guests' snapshots...\n",
		strings.Join(only.Snapshots, " or "))

	var guests []inventory.Placement
	host, err := pvehost.OpenReader(c)
	if err == nil {
		defer host.Close()
		guests, err = host.AllGuests(ctx)
	}
	if err != nil {
		fmt.Fprintf(w, "Warning: the existing snapshots can't be listed: %v\n", err)
		return
	}

	snapshots, failures := make([][]inventory.Snapshot, len(guests)), make([]error, len(guests))
	var reads errgroup.Group
	reads.SetLimit(readers)
	for i, at := range guests {
		reads.Go(func() error {
			snapshots[i], _, failures[i] = host.Snapshots(ctx, at.Node, at.Guest)
			return failures[i]
		})
	}
	err = reads.Wait()

	matches, rotated, unread := make(map[string][]int), make(map[int]bool), []int{}
	for i, at := range guests {
		if failures[i] != nil {
			unread = append(unread, at.Guest.VMID)
		}
		for _, s := range snapshots[i] {
			if only.AllowsSnapshotName(s.Name) {
				matches[s.Name] = append(matches[s.Name], at.Guest.VMID)
				rotated[at.Guest.VMID] = true
			}
		}
	}

	printSnapshots(w, matches)
	if hourly := 24 * len(rotated); hourly > perDay {
		fmt.Fprintf(w, "Warning: hourly snapshots of these guests take %d deletions a day, but the limit is %d. Consider --per-day %d.\n",
			hourly, perDay, min(2*hourly, signedop.MaxLimitOps))
	}
	if err != nil {
		fmt.Fprintf(w, "Warning: more may match, because %s can't be read: %v\n", guestsInWords(unread), err)
	}
}

var digit = regexp.MustCompile(`[0-9]`)

// printSnapshots lists snapshots, given the VMIDs for each name. In a long list, names that only differ in their digits share a
// line, so that a person's snapshot stands out among a tool's.
func printSnapshots(w io.Writer, guestsOf map[string][]int) {
	const long = 20
	series, total := make(map[string][]string), 0
	for name, guests := range guestsOf {
		key := name
		if len(guestsOf) > long {
			key = digit.ReplaceAllString(name, "0")
		}
		series[key], total = append(series[key], name), total+len(guests)
	}
	if total == 0 {
		fmt.Fprintln(w, "Found no snapshot with such a name.")
		return
	}

	fmt.Fprintf(w, "%s:\n", console.Count(total, "existing snapshot matches", "existing snapshots match"))
	for _, key := range slices.Sorted(maps.Keys(series)) {
		names, guests := series[key], []int{}
		for _, name := range names {
			guests = append(guests, guestsOf[name]...)
		}

		what := names[0]
		if len(names) > 1 {
			what = fmt.Sprintf("%d from %s to %s,", len(guests), slices.Min(names), slices.Max(names))
		}
		fmt.Fprintf(w, "  %s of %s\n", what, guestsInWords(guests))
	}
}

func guestsInWords(vmids []int) string {
	const most = 10
	var words []string
	for _, vmid := range slices.Compact(slices.Sorted(slices.Values(vmids))) {
		words = append(words, strconv.Itoa(vmid))
	}
	switch {
	case len(words) == 1:
		return "guest " + words[0]
	case len(words) > most:
		return fmt.Sprintf("guests %s and %d more", strings.Join(words[:most], ", "), len(words)-most)
	}
	return "guests " + strings.Join(words, ", ")
}
