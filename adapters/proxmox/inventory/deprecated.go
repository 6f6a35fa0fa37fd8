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

// CheckStorages returns why a node can't use some of the storages, and the names of those that couldn't be checked.
//
// Deprecated: Use [Cluster.CheckDestinations], which also says why a check has failed.
func (cl *Cluster) CheckStorages(ctx context.Context, node string, storages []string) (off, unchecked []string) {
	for _, d := range cl.CheckDestinations(ctx, node, 0, storages) {
		if d.Unproven != nil {
			unchecked = append(unchecked, d.Storage)
		} else if d.Off.Exists() {
			off = append(off, d.Off.String())
		}
	}
	return off, unchecked
}

// SharesForDisks names the network shares for which a node's list of storages waits; none if they can't be read.
//
// Deprecated: The errors of [Cluster.CheckDestinations] name them.
func (cl *Cluster) SharesForDisks(ctx context.Context, node string) (names []string) {
	var all []Storage
	if cl.ReadCluster(ctx, "/storage", &all) != nil {
		return nil
	}
	return sharesForDisks(all, node)
}
