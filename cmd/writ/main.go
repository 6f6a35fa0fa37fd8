// Writ runs approved destructive operations on Proxmox VE, each at most once, and can prove what it
// did.
package main

import _ "embed"

//go:embed VERSION
var number string

// The linker sets these if the program is built without its repository.
var commit, date string

func main() {
	Build{Number: number, Commit: commit, Date: date}.Main()
}
