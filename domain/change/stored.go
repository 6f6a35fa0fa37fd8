package change

import "slices"

// The members of a line are frozen: the files have no format number, and a standby writes them during a rolling upgrade. An audit
// reports a line with an unknown member as altered. So this file fits everything else into those members.

// forwardedParam holds Call.ForwardedFor. Clients can't forge it: parameters with such names are recorded as "(not a name)".
const forwardedParam = "(forwarded for)"

// byWrit marks the second line of a refusal.
const byWrit = "refused by writ"

// Stored returns the lines that hold an entry. A refusal gets a second line with its status: a line without one stands for
// a call that the host may have carried out.
func (e Entry) Stored() []Entry {
	if e.Call != nil && e.Call.ForwardedFor != "" {
		c := *e.Call
		c.Params = append(slices.Clone(c.Params), Param{Name: forwardedParam, Value: &c.ForwardedFor})
		e.Call = &c
	}
	if e.Kind != Denied {
		return []Entry{e}
	}
	return []Entry{e, {Kind: Answered, At: e.At, ID: e.ID, Result: e.Result, Text: byWrit}}
}

// Loaded returns the entry in a stored line. It is empty for the second line of a refusal.
func (e Entry) Loaded() Entry {
	if e.Kind == Answered && e.Text == byWrit {
		return Entry{At: e.At}
	}
	if e.Call == nil {
		return e
	}
	if last := len(e.Call.Params) - 1; last >= 0 && e.Call.Params[last].Name == forwardedParam && e.Call.Params[last].Value != nil {
		c := *e.Call
		c.ForwardedFor, c.Params = *c.Params[last].Value, c.Params[:last]
		e.Call = &c
	}
	return e
}
