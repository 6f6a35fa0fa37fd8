package feature

// All returns every feature.
func All() []Feature { return features }
