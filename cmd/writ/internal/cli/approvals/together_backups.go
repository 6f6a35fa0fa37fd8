package approvals

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
)

// A prune has up to 100 nearly identical requests. Approvers read what all have in common once, and then what differs. Both are cut
// from the text of each request, so a new warning needs no change here.

// anyBackup replaces the name of a request's own backup, so that the texts of different requests can be compared.
const anyBackup = "<backup>"

// The sections of a deletion's text. They stay apart, so that an unsigned line never looks signed.
const (
	sectionWarnings = iota
	sectionSigned
	sectionUnsigned
	sectionHost
	sectionCount
)

var (
	commonTitles = [sectionCount]string{sectionSigned: "Each request, as it is signed:", sectionUnsigned: unsignedTitle, sectionHost: hostTitle}
	ownLabels    = [sectionCount]string{sectionSigned: "signed:", sectionUnsigned: "not signed:", sectionHost: "the host:"}
)

// A deletionText is what an approver reads about one backup.
type deletionText struct {
	headline string
	sections [sectionCount][]string // see paragraphs
}

func deletesOnlyBackups(all []*review) bool {
	return !slices.ContainsFunc(all, func(v *review) bool { return v.order.Class != op.BackupDelete })
}

// showDeletions prints the deletions of backups. If flags name a host, it returns an error unless each deletion matches that host.
func (a *app) showDeletions(ctx context.Context, f pvehost.Flags, batch []*review) error {
	now := a.Now()

	var texts []deletionText
	for _, v := range batch {
		var onHost strings.Builder
		if f.Given() {
			if err := compareWithHost(ctx, &onHost, f, v, batch); err != nil {
				v.printForApprover(a.Err, now)
				fmt.Fprint(a.Err, onHost.String())
				return f.Explain(err)
			}
		}
		texts = append(texts, v.deletionText(strings.Replace(onHost.String(), hostTitle, "", 1), now))
	}

	printDeletions(console.SafeWriter{W: a.Err}, texts)
	return nil
}

func (v *review) deletionText(onHost string, now time.Time) deletionText {
	var warnings, signed, unsigned strings.Builder
	v.printWarnings(&warnings)
	writfile.DescribeDecision(&signed, v.order, "", now)
	v.printUnsigned(&unsigned, now)

	backup := v.order.Target.Volume
	headline := []string{v.order.Nonce.Short(), backup}
	if vmid := op.ParseVolumeID(backup).BackupOwner; vmid != 0 {
		headline = append(headline, fmt.Sprint("guest ", vmid))
	}
	if lost := v.lost.TakesAway; len(lost) == 1 && lost[0].Name == backup {
		headline = append(headline, dateAndSize(lost[0])...)
	} else {
		v.printBoundList(&signed)
	}

	t := deletionText{headline: strings.Join(headline, "  ")}
	for i, section := range [sectionCount]string{warnings.String(), signed.String(), unsigned.String(), onHost} {
		t.sections[i] = paragraphs(strings.ReplaceAll(section, backup, anyBackup))
	}
	return t
}

func dateAndSize(backup op.PlanItem) (known []string) {
	if backup.Time != 0 {
		known = append(known, "made "+console.ExactTime(time.Unix(backup.Time, 0)))
	}
	if backup.Size != nil && *backup.Size > 0 {
		known = append(known, console.HumanBytes(*backup.Size))
	}
	return known
}

// paragraphs splits a text into lines, but keeps a heading together with the lines that are indented below it.
func paragraphs(text string) (all []string) {
	for line := range strings.Lines(text) {
		switch {
		case line == "\n":
		case strings.HasPrefix(line, "    ") && len(all) > 0:
			all[len(all)-1] += line
		default:
			all = append(all, line)
		}
	}
	return all
}

// printDeletions needs at least one text.
func printDeletions(w io.Writer, texts []deletionText) {
	fmt.Fprintf(w, "\nThe same for all backups below, where %s stands for each one's name:\n", anyBackup)
	var common [sectionCount][]string
	for section, title := range commonTitles {
		common[section] = commonParagraphs(texts, section)
		if title != "" && len(common[section]) > 0 {
			fmt.Fprintln(w, title)
		}
		fmt.Fprint(w, strings.Join(common[section], ""))
	}

	fmt.Fprint(w, "\nThe backups, as they are signed, each with its differences and warnings:\n")
	for _, t := range texts {
		t.printWithout(w, common)
	}
	fmt.Fprintln(w, "Identifiers, digests and what remains: writ requests show ID")
}

func commonParagraphs(texts []deletionText, section int) []string {
	common := slices.Clone(texts[0].sections[section])
	for _, t := range texts[1:] {
		common = slices.DeleteFunc(common, func(paragraph string) bool { return !slices.Contains(t.sections[section], paragraph) })
	}
	return common
}

func (t deletionText) printWithout(w io.Writer, common [sectionCount][]string) {
	fmt.Fprintln(w, t.headline)

	for section, label := range ownLabels {
		for _, paragraph := range t.sections[section] {
			if slices.Contains(common[section], paragraph) {
				continue
			}
			for line := range strings.Lines(paragraph) {
				fmt.Fprint(w, "    ", label, line)
			}
		}
	}
}
