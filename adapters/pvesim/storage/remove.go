package storage

// removeStorage is DELETE /storage/{storage}. The volumes stay where they are, even if guests use them.
// (pve-storage: PVE::API2::Storage::Config#delete)
func removeStorage(c *call) {
	id := c.Params["storage"]
	if c.s.Stores[id] == nil {
		c.Fail("delete storage failed: storage '" + id + "' does not exist")
		return
	}
	delete(c.s.Stores, id)
	c.s.cluster.Users.RemovePath("/storage/" + id)
	c.OK(nil)
}
