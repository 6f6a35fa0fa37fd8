package config

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestOnlyWebhooksGetEachNoticeOfABatch(t *testing.T) {
	file := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	c := Config{Notify: []Notify{
		{Name: "phone", Type: "ntfy", URLFile: file("https://ntfy.example.org/topic")},
		{
			Name: "cmdb", Type: "webhook", URLFile: file("https://cmdb.example.org/"),
			SecretFile: file("whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="),
		},
	}}
	if to, err := c.Recipients(time.Now); err != nil || to[0].Program || !to[1].Program {
		t.Errorf("got %+v, %v", to, err)
	}
}
