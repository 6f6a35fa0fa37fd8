//go:build race && (slow || long)

package simulation_test

// The race detector shuffles goroutines, so the two histories of a seed are not compared.
const shuffled = true
