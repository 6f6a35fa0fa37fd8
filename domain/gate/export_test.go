package gate

import "github.com/writ-pve/writ/domain/op"

// GrantsForTest runs the rule checks of Permit.
func (p *Policy) GrantsForTest(role string, c op.Class, t op.Target, f op.Facts) (granted, why string) {
	return p.roles[role].grants(c, t, f, signedByPeople)
}

// TouchesSelfForTest runs Permit's check against writ itself.
func (s Site) TouchesSelfForTest(c op.Class, t op.Target, f op.Facts) string {
	return s.touchesSelf(c, t, f).String()
}
