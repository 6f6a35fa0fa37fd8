// Writ runs approved destructive operations on Proxmox VE, each at most once, and can prove what it
// did.
package main

import (
	_ "embed"

	"github.com/writ-pve/writ/cmd/writ/internal/program"
)

//go:embed VERSION
var number string

// The linker sets these if the program is built without its repository.
var commit, date string

func main() {
	program.Build{Number: number, Commit: commit, Date: date}.Main()
}
