//go:build !race && (slow || long)

package simulation_test

const shuffled = false
