package host

import (
	"regexp"
	"strings"
)

// CauseInLog returns why a backup has failed, or "". Its task only ends with "job errors", and has the cause in its log
// (pve-manager VZDump.pm#exec_backup_task).
func CauseInLog(exitStatus string, log []string) string {
	if exitStatus != "job errors" {
		return ""
	}
	for _, line := range log {
		if _, cause, found := strings.Cut(line, " failed - "); found && strings.HasPrefix(line, "ERROR: Backup of VM ") {
			return cause
		}
	}
	return ""
}

var storageInError = regexp.MustCompile(`storage (?:'([\w.-]+)'|([\w.-]+) is (?:not active|disabled))`)

// StorageIn returns the storage that an error or an obstacle blames; empty if it names none. The host's errors are only texts, so
// this may word or group a message, but must not decide what runs.
func StorageIn(why string) string {
	if m := storageInError.FindStringSubmatch(why); m != nil {
		return m[1] + m[2]
	}
	return ""
}
