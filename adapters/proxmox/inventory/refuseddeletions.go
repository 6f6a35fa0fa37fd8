package inventory

import "github.com/writ-pve/writ/adapters/proxmox/api"

// RefusedDeletions matches the errors of a task whose backup server has refused to delete a backup, and has removed nothing.
func RefusedDeletions() []api.Pattern {
	const client = `proxmox-backup-client failed: Error: `
	return api.WholeTexts(
		client+`cannot remove protected snapshot`,
		client+`permission check failed[^\n]*`,
		client+`snapshot (?:\S+ )?does not exist\.?`,
		client+`unable to open snapshot directory "[^"\n]+" for locking - ENOENT: No such file or directory`,
		client+`unable to acquire lock on snapshot directory "[^"\n]+" - possibly running or in use`,
		client+`datastore '[^'\n]+' is in read-only maintenance mode[^\n]*`,
		// Version 4. A removal that stops half-way also begins with "failed to delete snapshot".
		client+`failed to delete snapshot - cannot remove protected snapshot`,
		client+`failed to delete snapshot - while destroying snapshot "[^"\n]+": unable to acquire snapshot lock "[^"\n]+"`,
		client+`datastore '[^'\n]+' is unavailable: read-only maintenance mode[^\n]*`,
	)
}
