package projections

// SetMaxBatch changes how many notices are committed together. No runner may be running.
func SetMaxBatch(notices int) { maxBatch = notices }

const MaxMissing = maxMissing
