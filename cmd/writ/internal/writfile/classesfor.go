package writfile

import (
	"slices"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// ClassesFor returns the signed classes that take the parameter in a field, unless the chosen class is one of them.
func (f *Flags) ClassesFor(field string) (classes []string) {
	isParam := func(p class.Param) bool { return "params."+p.Name == field }

	for _, c := range op.Orderable() {
		switch {
		case c.Benign() || !slices.ContainsFunc(c.About().Params, isParam):
		case c == op.Class(f.class):
			return nil
		default:
			classes = append(classes, string(c))
		}
	}
	return classes
}
