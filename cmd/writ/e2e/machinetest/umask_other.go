//go:build !unix

package machinetest

func setUsualUmask() {}
