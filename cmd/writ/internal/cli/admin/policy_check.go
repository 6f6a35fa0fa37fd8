package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/checkup"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/internal/text"
)

// A policySummary is the output of policy check.
type policySummary struct {
	File     string          `json:"file"`
	OK       bool            `json:"ok"`
	Problems []policyProblem `json:"problems"`
	Warnings []string        `json:"warnings"`
	People   []personSummary `json:"people"`
	Roles    []roleSummary   `json:"roles"`
	// Powers are what the policy alone allows, as in policy show.
	Powers []gate.Statement `json:"powers,omitempty"`
	// Benign are the rules for operations without a signature.
	Benign []gate.BenignRule `json:"benign"`
	// WithoutApproval are the rules for calls that pass the gateway.
	WithoutApproval []gate.PowerRule `json:"without_approval,omitempty"`
	// AtOnce is what still takes data at once, if the policy has undo.
	AtOnce []gate.UndoGap `json:"at_once,omitempty"`
	// Reload is what a reload would change, if this is the file of a running service.
	Reload policychange.Effect `json:"reload,omitzero"`
}

type policyProblem struct {
	Line int    `json:"line,omitempty"`
	Why  string `json:"why"`
	Hint string `json:"hint,omitempty"`
}

type personSummary struct {
	Name  string       `json:"name"`
	Keys  []keySummary `json:"keys"`
	Roles []string     `json:"roles"`
}

type keySummary struct {
	Fingerprint string `json:"fingerprint"`
	Type        string `json:"type"`
	Format      string `json:"format"`
	// Origins are the pages on which a passkey may sign.
	Origins []string `json:"origins,omitempty"`
	State   string   `json:"state"` // "counts", or why it does not, now
	Comment string   `json:"comment,omitempty"`
	until   string
}

type roleSummary struct {
	Name            string      `json:"name"`
	Quorum          int         `json:"quorum"`
	Holders         []string    `json:"holders"`
	RequesterCounts bool        `json:"requester_counts"`
	FIDO            gate.FIDO   `json:"fido"`
	OffWeb          int         `json:"off_web"` // how many of the quorum must not sign with a passkey
	MaxLifetime     string      `json:"max_lifetime"`
	Resolve         bool        `json:"resolve"` // may settle ops, on every target
	Allow           []gate.Rule `json:"allow"`
	Unfreeze        bool        `json:"unfreeze"` // may end a freeze of standing orders
	// MaxStandingLifetime applies to standing orders. It is "" if the role can't sign them.
	MaxStandingLifetime string `json:"max_standing_lifetime,omitempty"`
}

func (a *app) policyCheck(ctx context.Context, path string) error {
	s := policySummary{
		File:     path,
		Problems: []policyProblem{},
		Warnings: []string{},
		People:   []personSummary{},
		Roles:    []roleSummary{},
		Benign:   []gate.BenignRule{},
	}

	policy, err := config.CompilePolicy(path)
	var one *files.YAMLError
	var many *config.ProblemsError
	switch {
	case errors.As(err, &many):
		for _, p := range many.Problems {
			s.Problems = append(s.Problems, policyProblem{p.Line, p.Why, p.Hint})
		}
	case errors.As(err, &one):
		s.Problems = append(s.Problems, policyProblem{one.Line, one.Why, one.Hint})
	case err != nil:
		return err
	default:
		s.OK = true
		s.Warnings = append(s.Warnings, warningsAbout(policy, a.Now())...)
		s.Powers = gate.PowersOf(gate.Situation{Policy: policy, Now: a.Now()}).Statements(a.Now())
		s.AtOnce = policy.UndoGaps()
		s.fill(a.Now(), policy.Document())
		if c, err := config.Load(config.DefaultPath(), os.Environ()); err == nil && os.SameFile(files.Stat(path), files.Stat(c.Policy.Path)) {
			s.Reload = policychange.EffectOfReload(ctx, c, a.Now())
		}
	}

	return a.ShowCheck(s, s.OK, func(w io.Writer) {
		s.text(console.SafeWriter{W: w}, err)
		s.Reload.Print(w)
	})
}

// warningsAbout describes the valid parts of a policy that may be mistakes.
func warningsAbout(policy *gate.Policy, now time.Time) []string {
	doc := policy.Document()
	all := append(policy.Warnings(), policy.Shortages(now)...)
	for _, undercut := range doc.Undercuts() {
		all = append(all, undercut+": demand as much in the weaker role, or take that out of it")
	}
	if checkup.LacksSettling(doc) {
		all = append(all, checkup.NoSettling+": "+checkup.AddSettling)
	}

	for _, name := range slices.Sorted(maps.Keys(doc.Roles)) {
		for i, rule := range doc.Roles[name].Allow {
			if undo, err := text.ParseDuration(rule.Undo); err == nil && undo < time.Hour {
				all = append(all, fmt.Sprintf("roles.%s.allow[%d].undo: %s leaves only %s to keep a guest. "+
					"For months, write days, such as 90d", name, i, rule.Undo, text.DurationInWords(undo)))
			}
		}
	}
	return all
}

func (s *policySummary) fill(now time.Time, doc gate.PolicyDocument) {
	for _, name := range slices.Sorted(maps.Keys(doc.People)) {
		p := personSummary{Name: name, Roles: []string{}}
		for _, k := range doc.People[name].Keys {
			key, _ := config.ParseKey(k)
			sum := keySummary{
				Fingerprint: key.Fingerprint,
				Type:        key.Public.Type(),
				Format:      k.Format,
				Origins:     key.Origins,
				State:       "counts",
				Comment:     k.Comment,
			}
			if state := config.WhyKeyDoesNotCount(now, k); state.Exists() {
				sum.State = state.String()
			} else {
				sum.until = config.KeyEnd(k)
			}
			p.Keys = append(p.Keys, sum)
		}

		for _, role := range slices.Sorted(maps.Keys(doc.Roles)) {
			if slices.Contains(doc.Roles[role].Holders, name) {
				p.Roles = append(p.Roles, role)
			}
		}
		s.People = append(s.People, p)
	}

	for _, name := range slices.Sorted(maps.Keys(doc.Roles)) {
		r := doc.Roles[name]
		s.Roles = append(s.Roles, roleSummary{
			Name: name, Quorum: r.Quorum, Holders: r.Holders, RequesterCounts: r.RequesterCounts, FIDO: r.FIDO, OffWeb: r.OffWeb,
			MaxLifetime:         r.MaxLifetime,
			Resolve:             r.Resolve,
			Unfreeze:            r.Unfreeze,
			MaxStandingLifetime: standingLifetime(r),
			Allow:               append([]gate.Rule{}, r.Allow...),
		})
	}

	s.Benign = append(s.Benign, doc.Benign...)
	s.WithoutApproval = doc.WithoutApproval
}

// standingLifetime returns the maximum lifetime of a role's standing orders, or "" if it can't sign
// them.
func standingLifetime(r gate.Role) string {
	if !slices.ContainsFunc(r.Allow, func(rule gate.Rule) bool { return rule.Standing || rule.StandingUndo }) {
		return ""
	}
	return cmp.Or(r.MaxStandingLifetime, r.MaxLifetime)
}

func (s policySummary) text(w io.Writer, err error) {
	if !s.OK {
		fmt.Fprintf(w, "%v\n\n%s: %s; a service keeps the policy it has.\n",
			err, s.File, console.Count(len(s.Problems), "problem", "problems"))
		return
	}

	t := console.NewTable(w)
	fmt.Fprint(t, "PERSON\tKEY\tFORMAT\tSTATE\tROLES\n")
	for _, p := range s.People {
		for i, k := range p.Keys {
			name, roles := p.Name, console.OrDash(strings.Join(p.Roles, ", "))
			if i > 0 {
				name, roles = "", ""
			}
			state := k.State
			if k.until != "" {
				state += " until " + k.until
			}
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", name, k.Fingerprint, k.Format, state, roles)
		}
	}
	_ = t.Flush() // to a buffer or a terminal

	for _, p := range s.People {
		for _, k := range p.Keys {
			if len(k.Origins) > 0 {
				fmt.Fprintf(w, "\nPasskey %s of %s signs on %s\n", k.Fingerprint, p.Name, strings.Join(k.Origins, ", "))
			}
		}
	}

	for _, r := range s.Roles {
		fmt.Fprintf(w, "\nROLE %s: %d of %s (%s)%s, %s of at most %s\n", r.Name, r.Quorum, console.Count(len(r.Holders), "person", "people"),
			strings.Join(r.Holders, ", "), r.demands(), r.signs(), inWords(r.MaxLifetime))
		s.powersText(w, "", func(p gate.Statement) bool { return p.Role == r.Name })
	}
	s.powersText(w, "\nWITHOUT A SIGNATURE\n", func(p gate.Statement) bool { return p.Role == "" && len(p.Who) > 0 })
	s.powersText(w, "\nWITHOUT APPROVAL, THROUGH THE GATEWAY (never a stop of writ's own guests)\n",
		func(p gate.Statement) bool { return p.Role == "" && len(p.Who) == 0 })
	s.atOnceText(w)

	for _, warning := range s.Warnings {
		fmt.Fprintf(w, "\nWarning: %s\n", warning)
	}

	fmt.Fprint(w, "\nFor the standing orders in force, see writ policy show. For rights on the host itself, see writ doctor --bypass.\n")
	fmt.Fprintf(w, "\n%s: no errors.\n", s.File)
}

// powersText lists some powers below a title, if there are any.
func (s policySummary) powersText(w io.Writer, title string, belongs func(gate.Statement) bool) {
	for _, p := range s.Powers {
		if belongs(p) {
			fmt.Fprintf(w, "%s  - %s\n", title, p.Sentence)
			title = ""
		}
	}
}

// inWords spells out a duration of a valid policy.
func inWords(duration string) string {
	d, _ := text.ParseDuration(duration)
	return text.DurationInWords(d)
}

func (s policySummary) atOnceText(w io.Writer) {
	for i, gap := range s.AtOnce {
		if i == 0 {
			fmt.Fprintf(w, "\n%s\n", strings.ToUpper(writfile.NoRecycleBin))
		}
		role := slices.IndexFunc(s.Roles, func(r roleSummary) bool { return r.Name == gap.Role })
		rule := s.Roles[role].Allow[gap.Rule]
		rule.Classes = gap.Classes
		fmt.Fprintf(w, "  - %s: %s\n    %s\n", gap.Path(), ruleWords(rule), gap.Why)
	}
}

func (r roleSummary) demands() string {
	var b strings.Builder
	if r.RequesterCounts {
		b.WriteString(", the requester may be one of them")
	} else {
		b.WriteString(", the requester does not count")
	}
	if r.FIDO.Touch {
		b.WriteString(", FIDO touch")
	}
	if r.FIDO.PIN {
		b.WriteString(", FIDO PIN")
	}
	if r.OffWeb > 0 {
		fmt.Fprintf(&b, ", %d off the web", r.OffWeb)
	}
	return b.String()
}

// signs lists what the role's holders sign.
func (r roleSummary) signs() string {
	var kinds []string
	if len(r.Allow) > 0 {
		kinds = append(kinds, "writs")
	}
	if r.Resolve {
		kinds = append(kinds, "resolutions")
	}
	if r.Unfreeze {
		kinds = append(kinds, "ends of freezes")
	}
	return strings.Join(kinds, " and ")
}

// ruleWords describes a rule.
func ruleWords(r gate.Rule) string {
	join := func(between string, parts ...string) string {
		return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), between)
	}
	named := func(what string, items []string) string {
		if len(items) == 0 {
			return ""
		}
		return what + " " + strings.Join(items, ", ")
	}
	var topics []string
	for _, t := range r.On.Topics {
		topics = append(topics, string(t))
	}
	s := console.List(r.Classes) + " on " + join(", or ",
		named("VMID", r.On.VMIDs), named("pool", r.On.Pools),
		named("all volumes on storage", r.On.Storages), named("topic", topics))
	only := join(" and ", named("name", r.Only.Names), named("every tag of", r.Only.Tags), named("node", r.Only.Nodes))
	if only != "" {
		s += "; only with " + only
	}
	if note := gate.StorageNote(r.Classes, r.On.Storages); note != "" {
		s += "; " + note
	}
	return s
}
