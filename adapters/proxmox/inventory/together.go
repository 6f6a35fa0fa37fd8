package inventory

import (
	"cmp"
	"sync"
)

// Together runs independent reads side by side, and waits for all. It returns the error of the first one in the list that fails,
// so that the error doesn't depend on timing.
func Together(reads ...func() error) error {
	errs := make([]error, len(reads))
	var readers sync.WaitGroup
	for i, read := range reads {
		readers.Go(func() { errs[i] = read() })
	}
	readers.Wait()
	return cmp.Or(errs...)
}
