package route

import (
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// RespondAsync is the value of the header Prefer (RFC 7240) that asks for the answer as soon as a cancellation is on record.
const RespondAsync = "respond-async"

// A Preference is part of the input of each route that can keep a guest.
type Preference struct {
	Prefer string `header:"Prefer" example:"respond-async" doc:"respond-async answers as soon as the cancellation is on record."`
}

// Resolve implements huma.Resolver. Several lines count as one list, but huma only reads the first.
func (p *Preference) Resolve(ctx huma.Context) []error {
	var lines []string
	ctx.EachHeader(func(name, value string) {
		if strings.EqualFold(name, "Prefer") {
			lines = append(lines, value)
		}
	})
	p.Prefer = strings.Join(lines, ",")
	return nil
}

// RecordOnly reports whether the caller has asked for [RespondAsync]. It ignores unknown preferences, as the RFC demands.
func (p Preference) RecordOnly() bool {
	for preference := range strings.SplitSeq(p.Prefer, ",") {
		name, _, _ := strings.Cut(preference, ";")
		if strings.EqualFold(strings.TrimSpace(name), RespondAsync) {
			return true
		}
	}
	return false
}
