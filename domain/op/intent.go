package op

import (
	"cmp"

	"github.com/writ-pve/writ/domain/class"
)

// An Intent is a caller's request. It is not trusted: for a signed operation it must match the signed document.
type Intent struct {
	Class  Class  `json:"class"`
	Target Target `json:"target"`
	Params Params `json:"params"`
}

// Clone returns a deep copy.
func (i Intent) Clone() Intent {
	i.Target = i.Target.Clone()
	i.Params = i.Params.Clone()
	return i
}

// About returns the description of the intent's class for its target, which callers must not change.
func (i Intent) About() *class.Description { return i.Class.On(i.Target) }

// NeedsStoppedGuest reports whether the target is a guest that must be switched off.
func (i Intent) NeedsStoppedGuest() bool {
	return i.Target.Guest != nil && i.About().Requires(class.Stopped)
}

// Check validates an intent. Its errors are *FieldError.
func (i Intent) Check() error {
	if !i.Class.Known() {
		return FieldErrorf("class", "%q is not one of %v", clip(string(i.Class)), Orderable())
	}
	if err := i.Target.check(); err != nil {
		return err
	}

	if i.About().CarriesCall {
		return cmp.Or(i.Params.check(i.Class, i.Target), i.checkCall())
	}

	if err := i.checkTarget(); err != nil {
		return err
	}
	return i.Params.check(i.Class, i.Target)
}

// checkTarget rejects a target that the class can't act on, or that names more than the class acts on.
func (i Intent) checkTarget() error {
	d := i.About()
	on := i.Target.Kind()
	for _, x := range []struct {
		name  string
		given bool
		acts  func(class.Kind) bool // whether the member names this kind
	}{
		{"guest", i.Target.Guest != nil, class.Kind.IsGuest},
		{"volume", i.Target.Volume != "", func(k class.Kind) bool { return k == class.Volume }},
		{"pool", i.Target.Pool != nil, class.Kind.IsPool},
		{"disk", i.Target.Disk != "", func(k class.Kind) bool { return k == class.Disk }},
	} {
		must := false
		for k := range d.Requests {
			must = must || x.acts(k)
		}

		switch {
		case must && !x.given:
			return FieldErrorf("target."+x.name, "missing, class %s requires it", i.Class)
		case x.given && !must:
			return FieldErrorf("target."+x.name, "class %s does not accept it with this target: remove it", i.Class)
		}
	}

	if !d.ActsOn(on) {
		return FieldErrorf("target.guest.type", "class %s does not act on a %s", i.Class, on)
	}
	return nil
}
