package audit

import (
	"fmt"
	"time"
)

// News are events that hold, and that an auditor must still hear of.
type News struct {
	Count  int    `json:"count"`
	Newest []Item `json:"newest"` // the oldest first
}

// An Item is one of the News.
type Item struct {
	At   time.Time `json:"at"`
	Text string    `json:"text"`
}

// maxNews is how many items are listed. A report for a period has all.
const maxNews = 20

func (n *News) add(at time.Time, text string) {
	n.Count++
	n.Newest = append(n.Newest[max(0, len(n.Newest)+1-maxNews):], Item{at.UTC(), SafeLine(HideNonces(text))})
}

// Rows lists the newest items.
func (n News) Rows() []Row {
	var rows []Row
	if earlier := n.Count - len(n.Newest); earlier > 0 {
		rows = append(rows, Row{"earlier", fmt.Sprintf("%d more: see writ audit report", earlier)})
	}
	for _, item := range n.Newest {
		rows = append(rows, Row{item.At.Format(time.RFC3339), item.Text})
	}
	return rows
}
