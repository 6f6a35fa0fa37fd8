package restore

import (
	"maps"
	"reflect"
	"slices"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// Merged returns the lost policy with the changes that people have made in the copy since, as they can while it is halted. If the
// result would be invalid, or weaker than the lost policy, it returns that policy alone. It describes the changes that it drops.
func (p *LostPolicy) Merged() (_ gate.PolicyDocument, dropped []string) {
	first := slices.IndexFunc(p.Known, func(l gate.Loaded) bool { return l.At.After(p.At) })
	if first < 1 {
		return p.Policy, nil
	}
	base, later := p.Known[first-1].Policy, p.Known[len(p.Known)-1].Policy
	var merged gate.PolicyDocument
	data, _ := json.Marshal(merge(asJSON(base), asJSON(p.Policy), asJSON(later))) // all values were just decoded
	err := op.Unmarshal(data, &merged)
	if err == nil {
		_, err = gate.Compile(merged, 1)
	}
	if err != nil || merged.MayUndo(p.Policy, p.At) {
		merged = p.Policy
	} else if !merged.IsWeakerThan(later) {
		return merged, nil
	}
	base.People = later.People // RetiredLater covers them
	if later.MayBeStricterThan(base) {
		kept := gate.Diff(base, merged)
		dropped = slices.DeleteFunc(gate.Diff(base, later), func(change string) bool { return slices.Contains(kept, change) })
	}
	return merged, dropped
}

func asJSON(doc gate.PolicyDocument) (value any) {
	data, _ := op.Marshal(doc) // it comes from the ledger
	_ = json.Unmarshal(data, &value)
	return value
}

// merge applies two edits of one JSON value. In a conflict, a removal wins, and otherwise the later edit does.
func merge(base, lost, later any) any {
	switch {
	case reflect.DeepEqual(base, later):
		return lost
	case reflect.DeepEqual(base, lost), later == nil:
		return later
	}

	switch lost := lost.(type) {
	case nil:
		return nil
	case map[string]any:
		was, _ := base.(map[string]any)
		is, _ := later.(map[string]any)
		merged := maps.Clone(lost)
		maps.Copy(merged, is)
		for name := range merged {
			if merged[name] = merge(was[name], lost[name], is[name]); merged[name] == nil {
				delete(merged, name)
			}
		}
		return merged
	case []any:
		was, _ := base.([]any)
		is, _ := later.([]any)
		merged := []any{}
		if len(was) > 0 && len(lost) == len(was) && len(is) == len(was) && reflect.TypeOf(was[0]).Kind() == reflect.Map {
			for i := range was { // both have edited rules or keys in place
				merged = append(merged, merge(was[i], lost[i], is[i]))
			}
			return merged
		}

		for _, item := range slices.Concat(lost, is) {
			inBoth := contains(lost, item) && contains(is, item)
			if (inBoth || !contains(was, item)) && !contains(merged, item) {
				merged = append(merged, item)
			}
		}
		return merged
	}
	return later
}

func contains(list []any, item any) bool {
	return slices.ContainsFunc(list, func(other any) bool { return reflect.DeepEqual(item, other) })
}
