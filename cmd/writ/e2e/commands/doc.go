// Package commands tests the program's commands as people and scripts use them. Most of its scripts and data are in testdata.
package commands
