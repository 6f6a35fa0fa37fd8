package audit

import (
	"fmt"
	"time"
)

// Highlights are events that are valid, but that an auditor should know about.
type Highlights struct {
	Count  int    `json:"count"`
	Newest []Item `json:"newest"` // the oldest first
}

// An Item is one of the Highlights.
type Item struct {
	At   time.Time `json:"at"`
	Text string    `json:"text"`
}

// maxHighlights is how many items are listed. A report for a period has all.
const maxHighlights = 20

func (h *Highlights) add(at time.Time, text string) {
	h.Count++
	h.Newest = append(h.Newest[max(0, len(h.Newest)+1-maxHighlights):], Item{at.UTC(), SafeLine(HideNonces(text))})
}

// Rows lists the newest items.
func (h Highlights) Rows() []Row {
	var rows []Row
	if earlier := h.Count - len(h.Newest); earlier > 0 {
		rows = append(rows, Row{"earlier", fmt.Sprintf("%d more: see writ audit report", earlier)})
	}
	for _, item := range h.Newest {
		rows = append(rows, Row{item.At.Format(time.RFC3339), item.Text})
	}
	return rows
}
