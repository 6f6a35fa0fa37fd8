package host

import "strings"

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
