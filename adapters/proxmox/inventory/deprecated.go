package inventory

import "context"

// Backups lists the finished backups of all guests.
//
// Deprecated: That takes long on a backup server. Use [Cluster.BackupsLike].
func (cl *Cluster) Backups(ctx context.Context, node, storage string) ([]Volume, error) {
	return cl.BackupsLike(ctx, node, storage, 0)
}

// ReadArchivedConfig returns the configuration inside a backup.
//
// Deprecated: Use [Cluster.ReadArchive].
func (cl *Cluster) ReadArchivedConfig(ctx context.Context, node, volid string) (string, error) {
	return cl.archivedConfig(ctx, node, volid, Required)
}
