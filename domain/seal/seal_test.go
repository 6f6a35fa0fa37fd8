package seal_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"mime/quotedprintable"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/seal"
)

const ledger = "3f9c2ab41d6e4a70"

var chained = []byte(`{"chain":"00"}`)

func sealOf(events ...eventstore.Recorded) seal.Seal {
	s := seal.Seal{Ledger: ledger}
	for _, e := range events {
		s.Add(&e)
	}
	return s
}

// Auditors keep seals for years, so the hash must stay as docs/audit.md describes it.
func TestHashIsAsDocumented(t *testing.T) {
	length := func(n byte) string { return "\x00\x00\x00\x00\x00\x00\x00" + string(n) }
	e := eventstore.Recorded{Stream: "policy", Revision: 1, Type: "T", Data: []byte("{}"), Metadata: chained}
	fields := length(6) + "policy" + length(8) + length(1) + length(1) + "T" + length(2) + "{}"
	first := sha256.Sum256(append(make([]byte, 32), fields...))
	got, want := sealOf(e, e).String(), fmt.Sprintf("writ-seal v1 %s 2 %x", ledger, sha256.Sum256(append(first[:], fields...)))
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSealSurvivesACopyToAnotherStore(t *testing.T) {
	e := eventstore.Recorded{Stream: "policy", Type: "T", Position: 1, Metadata: chained}
	copied := e
	copied.Position, copied.RecordedAt = 4711, time.Unix(1, 0)
	got := sealOf(
		eventstore.Recorded{Stream: "$settings", Type: "T", Metadata: chained}, eventstore.Recorded{
			Stream: op.StoreStream, Type: op.TypeStoreClosed, Metadata: chained,
		},
		eventstore.Recorded{Stream: "shop-1", Type: "Sold", Metadata: []byte(`{"user":"x"}`)}, copied,
	)
	if want := sealOf(e); got != want || got.Events != 1 {
		t.Errorf("got %s, want %s", got, want)
	}
	if e.Metadata = []byte(`{"\u0063hain":"00"}`); sealOf(e).Events != 1 {
		t.Error("an event escapes the seal by the spelling of its metadata")
	}
}

func TestFindReadsSealsAsPeopleSaveThem(t *testing.T) {
	want := sealOf(eventstore.Recorded{Stream: "policy", Metadata: chained})
	line := want.String()
	var quoted bytes.Buffer
	w := quotedprintable.NewWriter(&quoted)
	_, _ = io.WriteString(w, "Grüße\n"+line+"\n")
	_ = w.Close()
	for name, text := range map[string]string{
		"alone":            line,
		"JSON":             `{"message":"` + line + `\nKeep this"}`,
		"quoted-printable": "Subject: x\r\n\r\n" + quoted.String(),
		"base64": "Content-Transfer-Encoding: base64\r\n\r\n" +
			regexp.MustCompile(".{76}").ReplaceAllString(base64.StdEncoding.EncodeToString([]byte("Seal:\n"+line+"\nKeep")), "$0\r\n"),
		"forwarded":       "> " + strings.Replace(line, " 1 ", " 1\r\n> ", 1),
		"HTML":            "<p>" + strings.ReplaceAll(line, " ", "&nbsp;") + "</p>",
		"no-break spaces": strings.ReplaceAll(line, " ", "\u00a0"),
		"UTF-16":          "\xff\xfe" + regexp.MustCompile("(?s).").ReplaceAllString("x\r\n"+line+"\r\n", "$0\x00"),
		"in a long line":  strings.Repeat("x ", 32<<10-20) + line + strings.Repeat(" y", 50_000),
	} {
		if got, damaged, err := seal.Find(strings.NewReader(text)); !slices.Equal(got, []seal.Seal{want}) || damaged != 0 || err != nil {
			t.Errorf("%s: got %v, %d damaged, %v", name, got, damaged, err)
		}
	}
	if got, damaged, _ := seal.Find(strings.NewReader(strings.Repeat(line+"\n"+line[:60]+"…\nwrit-seal v2 x\nthe writ-seal line\n",
		1000))); len(got) != 1000 || damaged != 2000 {
		t.Errorf("of many: got %d and %d damaged, want 1000 and 2000", len(got), damaged)
	}
	if _, _, err := seal.Find(iotest.ErrReader(io.ErrClosedPipe)); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a failed read: got %v", err)
	}
}

func TestSealerSealsSoonAndDaily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, n := storetest.NewMemory(ledger), 0
		happens := func(typ string) {
			n++
			e := eventstore.Proposed{ID: eventstore.EventID{byte(n)}, Type: typ, Data: []byte("{}"), Metadata: chained}
			if _, err := store.Append(t.Context(), eventstore.StreamID(fmt.Sprint("s-", n)), eventstore.NoStream(), e); err != nil {
				t.Fatal(err)
			}
		}
		var suspended atomic.Bool
		sealer := seal.Sealer{
			Store: store, Agent: "lab", Instance: "a", Every: seal.Every, Clock: clocktest.Clock{}, Log: slog.New(slog.DiscardHandler),
			Changes: func() string { return "digest" },
			Suspended: func() error {
				if suspended.Load() {
					return errors.New("an old copy")
				}
				return nil
			},
			Current: func(ctx context.Context) (s seal.State, _ error) {
				for e, err := range store.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{}) {
					if err != nil {
						return s, err
					}
					s.Apply(&e)
				}
				return s, nil
			},
		}
		// Two leaders, as during a takeover.
		go sealer.Run(t.Context())
		go sealer.Run(t.Context())
		next := eventstore.Revision(0)
		wantAfter := func(d time.Duration, what, want string) {
			t.Helper()
			_ = clocktest.Clock{}.Wait(t.Context(), d)
			var got []string
			for e, err := range store.ReadStream(t.Context(), seal.Stream, next) {
				var s seal.Sealed
				if err == nil && op.Unmarshal(e.Data, &s) == nil {
					got, next = append(got, fmt.Sprint(s.Events, " ", s.Daily, " ", s.Changes)), next+1
				}
			}
			if strings.Join(got, ", ") != want {
				t.Errorf("%s: got seals %q, want %q", what, got, want)
			}
		}
		const minute = 59 * time.Second
		happens(op.TypeTookOver)
		wantAfter(minute, "at first", "1 true digest")
		happens(notice.TypeSent)
		happens(op.TypeStarted)
		wantAfter(time.Hour, "after the seal was sent", "")
		happens(op.TypeSucceeded)
		wantAfter(minute, "after an op", "5 false digest")
		happens(gate.TypeLoaded)
		wantAfter(minute, "after a policy", "7 false digest")
		wantAfter(48*time.Hour, "on two idle days", "8 true digest, 9 true digest")
		suspended.Store(true)
		happens(op.TypeFailed)
		wantAfter(time.Hour, "as an old copy", "")
		suspended.Store(false)
		wantAfter(minute, "afterwards", "11 false digest")
	})
}
