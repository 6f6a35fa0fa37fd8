// Package optest returns valid parameters for every class, including future ones.
package optest

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/writ-pve/writ/domain/op"
)

// usual are values that fit everywhere, unless a caller has others.
var usual = map[string]string{"set_aside": "1f2e3d4c5b6a79880716253443526170", "digest": Digest, "day": "2027-01-06"}

// Digest is a configuration's digest.
const Digest = "0a0b0c0d0e0f0a0b0c0d0e0f0a0b0c0d0e0f0a0b"

// Classes returns the classes whose outcome writ must prove. That leaves out host-call, and those that pin and unpin backups.
func Classes() []op.Class {
	return slices.DeleteFunc(op.Classes(), func(c op.Class) bool { return c.About().CarriesCall || c.About().Reconciled })
}

// Params returns the required parameters of a class for a target, with values by name.
func Params(c op.Class, on op.Target, values map[string]string) op.Params {
	var p op.Params
	for _, f := range p.Fields() {
		if param, taken := c.On(on).Param(f.Name, on.Kind()); !taken || !param.Required {
			continue
		}
		text, isText := f.At.(*string)
		if !isText {
			panic(fmt.Sprintf("optest.Params: %s requires %s, which is not a string: set it here", c, f.Name))
		}
		*text = cmp.Or(values[f.Name], usual[f.Name])
		if *text == "" {
			panic(fmt.Sprintf("%s requires %s: add a value to this call of optest.Params", c, f.Name))
		}
	}
	return p
}
