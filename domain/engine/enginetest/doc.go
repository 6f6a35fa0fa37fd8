// Package enginetest says, for tests, how a host treats ops of each class. It also has a valid order
// of each class, a policy that allows them, and stand-ins for the parts of an engine.
//
// The behaviour of the classes is written down a second time here, from docs/classes.md, and not derived
// from the adapter or the engine. So tests find out if the engine draws the wrong conclusions.
package enginetest
