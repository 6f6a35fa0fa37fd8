package attention_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/attention"
)

func TestDatabaseCertificateWarnsBeforeItExpires(t *testing.T) {
	now := time.Date(2027, 1, 3, 12, 0, 0, 0, time.UTC)
	issued := now.AddDate(-1, 0, 0)

	if got := attention.OfDatabaseCertificate("CN=db", issued, now.AddDate(1, 0, 0), now); len(got) != 0 {
		t.Errorf("a year ahead: got %+v, want nothing", got)
	}
	got := attention.OfDatabaseCertificate("CN=db", issued, now.AddDate(0, 0, 3), now)
	if len(got) != 1 || got[0].Kind != attention.Certificate || !strings.Contains(got[0].Text, "CN=db") {
		t.Errorf("three days ahead: got %+v, want an entry that names the certificate", got)
	}
}
