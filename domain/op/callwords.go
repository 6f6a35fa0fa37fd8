package op

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/writ-pve/writ/domain/class"
)

// The web page has its own code for these words (adapters/webpage/static/order/call.js). Tests compare both.

var callPlaceholder = regexp.MustCompile(`\{[a-z-]+\}`)

// wording returns the words for a call that gives a storage other content-dirs; nil for any other call. The loss of older backups is only
// left out if the signed values rule it out.
func (c Call) wording() *class.Wording {
	if c.Folders == nil {
		return nil
	}

	hadBackupFolder := strings.Contains(c.Old.Get("content-dirs"), "backup=")
	hasBackupFolder := strings.Contains(c.Setting("content-dirs"), "backup=")
	if !c.Old.Has(OldAlsoAtRisk) && hadBackupFolder == hasBackupFolder {
		return nil
	}

	content := c.Setting("content")
	mayTakeBackups := content == "" || strings.Contains(content, "backup")
	hasRule := c.Form.Has("prune-backups") || c.Form.Has("maxfiles")
	concernsBackups := mayTakeBackups || hasRule
	namesBackupFolder := hadBackupFolder || hasBackupFolder
	changesMore := len(c.Changes()) > 1

	if concernsBackups && (namesBackupFolder || changesMore) {
		return c.FoldersAndMore
	}
	return c.Folders
}

// Say fills in the placeholders of one of the call's texts. Target describes the target.
func (c Call) Say(text, target string) string {
	return callPlaceholder.ReplaceAllStringFunc(text, func(name string) string {
		name = strings.Trim(name, "{}")
		if name == "target" {
			return target
		}
		if value, inPath := c.Named[name]; inPath {
			return value
		}
		return url.QueryEscape(c.Form.Get(name))
	})
}

// Changes describes each setting that the call changes, with its old value. The old values leave out settings that may be
// secret, so removing one that isn't among them may be a change, too.
func (c Call) Changes() []string {
	var all, unknown []string
	deleted := c.Deleted()
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(deleted, maps.Keys(c.Form))))) {
		now, old := strings.Join(c.Form[name], ","), strings.Join(c.Old[name], ",")
		unchanged := c.Form.Has(name) && c.Old.Has(name) && now == old
		switch {
		case name == "delete" || unchanged:
		case !c.Form.Has(name) && !c.Old.Has(name):
			unknown = append(unknown, name)
		case !c.Form.Has(name):
			all = append(all, name+": "+shownValue(old)+" is removed")
		case c.Old.Has(name):
			all = append(all, name+": "+shownValue(old)+" becomes "+shownValue(now))
		default:
			all = append(all, name+": "+shownValue(now))
		}
	}

	if len(unknown) > 0 {
		all = append(all, "removed, if set: "+strings.Join(unknown, ", "))
	}
	return all
}

// OldValues returns the names of the old values, sorted, each with its text for people.
func (c Call) OldValues() (all [][2]string) {
	for _, name := range slices.Sorted(maps.Keys(c.Old)) {
		all = append(all, [2]string{name, shownValue(strings.Join(c.Old[name], ","))})
	}
	return all
}

// shownValue quotes a value. It stays URL-encoded unless it only has Latin characters, none of which can deceive a signer.
func shownValue(s string) string {
	if !utf8.ValidString(s) || strings.ContainsFunc(s, mayDeceive) {
		return url.QueryEscape(s)
	}
	return strconv.Quote(s)
}

// CallTitle describes a host-call in lists and notices, such as "Reboot node pve1". It is empty for other classes.
func (p Params) CallTitle() string {
	if p.Call == "" {
		return ""
	}

	c, err := p.ParseCall()
	if err != nil {
		return ""
	}
	return c.Say(c.Title, "")
}

// mayDeceive reports whether r is neither printable ASCII nor in the range of accented Latin letters.
func mayDeceive(r rune) bool {
	ascii := ' ' <= r && r <= '~'
	latin := 0xc0 <= r && r <= 0x24f
	return !ascii && !latin
}
