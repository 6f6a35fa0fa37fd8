package writfile

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// AllowSeveral makes --qemu and --lxc accept several guests, such as 105,107,110-115, and lets --volume be repeated. Call it
// after Register.
func (f *Flags) AllowSeveral(cmd *cobra.Command) {
	AllowVMIDList(cmd, "qemu", &f.QEMU, &f.vmids)
	AllowVMIDList(cmd, "lxc", &f.LXC, &f.vmids)

	volume := cmd.Flags().Lookup("volume")
	volume.Value = &volumesFlag{first: &f.volume, all: &f.volumes}
	volume.Usage += "; repeat it for several"
}

// AllowVMIDList makes a command's flag accept lists and ranges. The flag's own variable gets the first VMID.
func AllowVMIDList(cmd *cobra.Command, name string, first *int, all *[]int) {
	flag := cmd.Flags().Lookup(name)
	flag.Value = &guestsFlag{first: first, all: all}
	flag.Usage += ", or several: 105,107,110-115"
}

// Intents returns an intent for each guest or volume.
func (f *Flags) Intents() ([]op.Intent, error) {
	in, err := f.Intent()
	if err != nil {
		return nil, err
	}
	all := []op.Intent{in}
	for i := 1; i < len(f.vmids); i++ {
		next := in.Clone()
		next.Target.Guest.VMID = f.vmids[i]
		all = append(all, next)
	}
	for i := 1; i < len(f.named); i++ {
		next := in.Clone()
		*next.Target.Guest = f.named[i]
		all = append(all, next)
	}
	for i := 1; i < len(f.volumes); i++ {
		next := in.Clone()
		next.Target.Volume = f.volumes[i]
		all = append(all, next)
	}
	return all, nil
}

// ParseVMIDs parses a list such as 105,107,110-115.
func ParseVMIDs(text string) ([]int, error) {
	var all []int
	if err := VMIDsFlag(&all).Set(text); err != nil {
		return nil, err
	}
	return all, nil
}

// VMIDsFlag returns a flag that adds such lists to all.
func VMIDsFlag(all *[]int) pflag.Value { return &guestsFlag{first: new(int), all: all} }

// A guestsFlag holds the numbers of guests.
type guestsFlag struct {
	first *int
	all   *[]int
}

var vmidForm = regexp.MustCompile(`^[1-9][0-9]{0,8}$`)

// Set implements pflag.Value.
func (g *guestsFlag) Set(text string) error {
	for item := range strings.SplitSeq(text, ",") {
		from, to, isRange := strings.Cut(strings.TrimSuffix(item, "\r"), "-")
		if !isRange {
			to = from
		}
		if !vmidForm.MatchString(from) || !vmidForm.MatchString(to) {
			return fmt.Errorf("%q is not a VMID such as 105, or a range such as 110-115; VMIDs have no leading zeros", item)
		}

		first, _ := strconv.Atoi(from) // they match the form
		last, _ := strconv.Atoi(to)
		if last < first {
			return fmt.Errorf("a range begins with the lower VMID: write %d-%d", last, first)
		}
		if last-first >= signedop.MaxBatch {
			return fmt.Errorf("%s is not a range of at most %d guests", item, signedop.MaxBatch)
		}

		for vmid := first; vmid <= last; vmid++ {
			if !slices.Contains(*g.all, vmid) {
				*g.all = append(*g.all, vmid)
			}
		}
	}

	if len(*g.all) > signedop.MaxBatch {
		return fmt.Errorf("%d guests, at most %d are allowed", len(*g.all), signedop.MaxBatch)
	}
	*g.first = (*g.all)[0]
	return nil
}

// String implements pflag.Value.
func (g *guestsFlag) String() string {
	if g.all == nil || len(*g.all) == 0 {
		return "0" // help hides the default of a number
	}
	return strings.Trim(fmt.Sprint(*g.all), "[]")
}

// Type implements pflag.Value. It is the placeholder in help.
func (*guestsFlag) Type() string { return "VMIDs" }

// A volumesFlag holds the ids of volumes.
type volumesFlag struct {
	first *string
	all   *[]string
}

// Set implements pflag.Value.
func (v *volumesFlag) Set(id string) error {
	if id == "" {
		return errors.New("it is empty: give an id such as local-lvm:vm-105-disk-1")
	}
	if !slices.Contains(*v.all, id) {
		*v.all = append(*v.all, id)
	}

	if len(*v.all) > signedop.MaxBatch {
		return fmt.Errorf("%d volumes, at most %d are allowed", len(*v.all), signedop.MaxBatch)
	}
	*v.first = (*v.all)[0]
	return nil
}

// String implements pflag.Value.
func (v *volumesFlag) String() string { return strings.Join(*v.all, " ") }

// Type implements pflag.Value. It is the placeholder in help.
func (*volumesFlag) Type() string { return "ID" }
