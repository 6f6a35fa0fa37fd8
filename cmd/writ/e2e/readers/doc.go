// Package readers has no code, and keeps a released import path. Its tests are in e2e/commands, which saves linking the program again.
package readers
