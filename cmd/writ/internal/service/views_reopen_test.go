package service

import (
	"slices"
	"testing"
	"time"
)

func TestPausesBetweenReopeningsGrowUnlessDiskWasFull(t *testing.T) {
	var pace reopenPace
	start := time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)
	attempts := func(from, to int) (seconds []int) {
		for s := from; s < to; s++ {
			if pace.allows(start.Add(time.Duration(s) * time.Second)) {
				seconds = append(seconds, s)
			}
		}
		return seconds
	}

	if got, want := attempts(0, 256), []int{0, 1, 3, 7, 15, 31, 63, 127, 255}; !slices.Equal(got, want) {
		t.Errorf("got attempts at %v, want %v", got, want)
	}

	pace.noteFullDisk()
	if got, want := attempts(256, 300), []int{285}; !slices.Equal(got, want) {
		t.Errorf("after a full disk: got attempts at %v, want %v", got, want)
	}
}
