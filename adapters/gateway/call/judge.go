package call

import (
	"fmt"

	"github.com/writ-pve/writ/domain/op"
)

// Judge decides on a call. Calls that aren't in the table are refused: a newer host may have them.
func Judge(c Call) Verdict {
	if c.Reads() {
		return Verdict{Kind: Passes}
	}
	judge, m, known := table().find(c)
	if !known {
		return Verdict{Kind: Refused, Why: "the gateway doesn't know this call: send it to the host itself"}
	}
	return m.checked(m.judge(judge))
}

func (m matched) judge(judge rule) Verdict {
	for name, value := range m.named {
		if m.Params.Has(name) && m.Params.Get(name) != value {
			return refuse("%s: the path says %q, and a parameter %q", name, clip(value), clip(m.Params.Get(name)))
		}
	}
	if m.on("skiplock") {
		return refuse("skiplock: writ never overrides a lock: leave it out. If the guest is locked, wait until its task ends")
	}
	if why := writesPinLine(m); why.Exists() {
		return refuse("%s", why)
	}
	invalid := m.invalidDropped() // first, as rules may remove parameters
	v := judge(m)
	switch {
	case !invalid.Exists() || v.Kind == Passes:
		return v
	case v.Depends == nil:
		return refuse("%s", invalid)
	}
	return m.depends(func(h Host) (Verdict, error) { // a newer host may accept the value, so a harmless call still passes
		if final, err := v.Depends(h); err != nil || final.Kind == Passes {
			return final, err
		}
		return refuse("%s", invalid), nil
	})
}

// checked returns a rule's verdict with its row. It refuses an order in a format that the gateway can't answer in.
func (m matched) checked(v Verdict) Verdict {
	if v.Kind == Orders && m.Format == Foreign {
		v = refuse("use /api2/json for this call")
	}
	v.Row = m.row
	return v
}

func refuse(format string, args ...any) Verdict {
	return Verdict{Kind: Refused, Why: fmt.Sprintf(format, args...)}
}

// on reports whether a boolean parameter is set to anything but 0.
func (m matched) on(name string) bool { return m.Params.Has(name) && m.Params.Get(name) != "0" }

// The rules that most rows have.

func passes(matched) Verdict { return Verdict{Kind: Passes} }

// refused returns the rule for calls that can do harm and that no op can replace. why also says what to do instead.
func refused(why string) rule {
	return func(matched) Verdict { return refuse("%s", why) }
}

// An objection returns why a call is refused and what to do instead, or no obstacle.
type objection func(matched) op.Obstacle

func passesUnless(objections ...objection) rule {
	return func(m matched) Verdict {
		for _, object := range objections {
			if why := object(m); why.Exists() {
				return refuse("%s", why)
			}
		}
		return Verdict{Kind: Passes}
	}
}
