//go:build unix

package machinetest

import "syscall"

func setUsualUmask() { syscall.Umask(0o022) }
