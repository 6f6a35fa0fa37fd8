package esdbserver_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/writ-pve/writ/adapters/esdbserver/esdbservertest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/slowtest"
)

var showRecorded = flag.Bool("recorded", false, "print the calls that the server answers differently")

// A recordedCall is a line of testdata/recorded, whose README.md explains the format.
type recordedCall struct {
	N       int               `json:"n"`
	About   string            `json:"about"`
	Call    string            `json:"call"`
	Request []json.RawMessage `json:"request"`
	Answers []any             `json:"answers"`
	Status  string            `json:"status"`
	Until   int               `json:"until"`
	Save    map[string]string `json:"save"`
}

func recordedCalls(t *testing.T, group string) []recordedCall {
	t.Helper()
	packed, err := os.Open("testdata/recorded/" + group + ".jsonl.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer packed.Close()
	text, err := gzip.NewReader(packed)
	if err != nil {
		t.Fatal(err)
	}
	var calls []recordedCall
	lines := bufio.NewScanner(text)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var c recordedCall
		if err := json.Unmarshal(lines.Bytes(), &c); err != nil {
			t.Fatal(err)
		}
		calls = append(calls, c)
	}
	if err := lines.Err(); err != nil {
		t.Fatal(err)
	}
	return calls
}

// A replay repeats recorded calls.
type replay struct {
	*node
	saved map[string]any // positions from answers
}

var (
	numberText = regexp.MustCompile(`"\{(\w+)([+-]\d+)?\}"`)
	longText   = regexp.MustCompile(`"\{(.)\*(\d+)\}"`)
)

// request replaces the placeholders in a recorded request.
func (r *replay) request(t *testing.T, text []byte, into proto.Message) {
	t.Helper()
	text = longText.ReplaceAllFunc(text, func(m []byte) []byte {
		parts := longText.FindSubmatch(m)
		n, _ := strconv.Atoi(string(parts[2]))
		return strconv.AppendQuote(nil, base64.StdEncoding.EncodeToString(bytes.Repeat(parts[1], n)))
	})
	text = numberText.ReplaceAllFunc(text, func(m []byte) []byte {
		parts := numberText.FindSubmatch(m)
		saved, _ := r.saved[string(parts[1])].(string)
		n, _ := strconv.ParseUint(saved, 10, 64)
		add, _ := strconv.Atoi(string(parts[2]))
		return strconv.AppendQuote(nil, strconv.FormatUint(n+uint64(add), 10))
	})
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(text, into); err != nil {
		t.Fatalf("%.300s: %v", text, err)
	}
}

// An openCall is a running call.
type openCall struct {
	recordedCall
	leave   context.CancelFunc
	answers chan any // closed at the end; err is set then
	got     []any
	err     error
}

func (r *replay) begin(t *testing.T, c recordedCall) *openCall {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	o := &openCall{recordedCall: c, leave: cancel, answers: make(chan any, 1<<12)}
	requests := make([]proto.Message, 0, len(c.Request))
	for _, text := range c.Request {
		var m proto.Message
		switch c.Call {
		case "Streams/Append":
			m = new(streams.AppendReq)
		case "Streams/Read":
			m = new(streams.ReadReq)
		case "Streams/Delete":
			m = new(streams.DeleteReq)
		case "Streams/Tombstone":
			m = new(streams.TombstoneReq)
		default:
			t.Fatalf("%d %s: %s can't be replayed", c.N, c.About, c.Call)
		}
		r.request(t, text, m)
		requests = append(requests, m)
	}
	go func() {
		defer close(o.answers)
		o.err = r.answer(ctx, c.Call, requests, o.answers)
	}()
	return o
}

func (r *replay) answer(ctx context.Context, method string, requests []proto.Message, answers chan<- any) error {
	call, err := r.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, "/event_store.client.streams."+method)
	if err != nil {
		return err
	}
	for _, m := range requests {
		if err := call.SendMsg(m); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
	}
	if err := call.CloseSend(); err != nil {
		return err
	}
	for {
		var m proto.Message
		switch method {
		case "Streams/Append":
			m = new(streams.AppendResp)
		case "Streams/Read":
			m = new(streams.ReadResp)
		case "Streams/Delete":
			m = new(streams.DeleteResp)
		default:
			m = new(streams.TombstoneResp)
		}
		if err := call.RecvMsg(m); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		text, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
		if err != nil {
			return err
		}
		var v any
		if err := json.Unmarshal(text, &v); err != nil {
			return err
		}
		answers <- v
	}
}

// end receives the remaining answers, and returns how they differ from the record, empty if they don't.
func (r *replay) end(o *openCall, patience time.Duration) string {
	late := time.NewTimer(patience)
	defer late.Stop()
	ended := false
	take := func(until <-chan time.Time) bool {
		select {
		case v, ok := <-o.answers:
			if !ok {
				ended = true
				return false
			}
			o.got = append(o.got, v)
			return true
		case <-until:
			return false
		}
	}
	for !ended && (o.Status != "left" || len(o.got) < len(o.Answers)) && take(late.C) {
	}
	if !ended { // unexpected answers
		for soon := time.After(5 * time.Millisecond); take(soon); {
		}
	}
	o.leave()
	for range o.answers {
	}
	how := "left"
	if ended {
		how = codeName(status.Code(o.err))
	}
	for name, at := range o.Save {
		r.saved[name] = pick(o.got, strings.Split(at, "."))
	}
	want, got := compared(o.Answers), compared(o.got)
	switch {
	// For invalid requests, EventStoreDB often returns UNKNOWN where the server is more precise.
	case how != o.Status && !(how == "INVALID_ARGUMENT" && o.Status == "UNKNOWN"):
		return fmt.Sprintf("ended %s (%v), want %s", how, o.err, o.Status)
	case len(want) != len(got):
		return fmt.Sprintf("%d answers, want %d:\n\t%s\n\t%s",
			len(got), len(want), clip(strings.Join(got, " ")), clip(strings.Join(want, " ")))
	}
	for i := range want {
		if want[i] != got[i] {
			return fmt.Sprintf("answer %d: got\n\t%s, want\n\t%s", i, clip(got[i]), clip(want[i]))
		}
	}
	return ""
}

func clip(s string) string {
	if len(s) > 600 {
		return s[:600] + "…"
	}
	return s
}

var wordEnd = regexp.MustCompile("([a-z])([A-Z])")

// codeName writes InvalidArgument as INVALID_ARGUMENT.
func codeName(c codes.Code) string {
	return strings.ToUpper(wordEnd.ReplaceAllString(c.String(), "${1}_$2"))
}

// pick returns the value at a path such as '0.success.position' in the first answer, or
// 'checkpoint.commit_position' in the first answer that has a checkpoint.
func pick(answers []any, path []string) any {
	var v any = answers
	for i, key := range path {
		switch in := v.(type) {
		case []any:
			n, err := strconv.Atoi(key)
			if err != nil {
				at := slices.IndexFunc(in, func(a any) bool { _, has := a.(map[string]any)[key]; return has })
				if at < 0 {
					return nil
				}
				return pick(in[at:at+1], append([]string{"0"}, path[i:]...))
			}
			if n >= len(in) {
				return nil
			}
			v = in[n]
		case map[string]any:
			v = in[key]
		}
	}
	return v
}

// compared returns answers as text, without values that the server chooses.
func compared(answers []any) []string {
	texts := make([]string, len(answers))
	for i, a := range answers {
		text, _ := json.Marshal(plain(a)) //nolint:errchkjson // it was JSON
		texts[i] = string(text)
	}
	return texts
}

var linkPositions = regexp.MustCompile(`"\$c":\d+,"\$p":\d+,`)

func plain(v any) any {
	switch v := v.(type) {
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = plain(v[i])
		}
		return out
	case map[string]any:
		out := make(map[string]any)
		for key, in := range v {
			switch key {
			case "commit_position", "prepare_position", "created", "timestamp", "subscription_id":
			case "current_revision_20_6_0", "no_stream_20_6_0", "expected_revision_20_6_0", "any_20_6_0", "stream_exists_20_6_0":
				// Copies for clients older than the server supports.
			case "caught_up", "checkpoint":
				out[key] = true
			default:
				out[key] = plain(in)
			}
		}
		// The server chooses the ids of its own events.
		if kind, _ := out["metadata"].(map[string]any); kind["type"] == "$streamDeleted" || kind["type"] == "$metadata" {
			delete(out, "id")
		}
		// It also chooses the ids of a projection's links, and the positions in their metadata.
		encoded, _ := out["custom_metadata"].(string)
		if raw, err := base64.StdEncoding.DecodeString(encoded); err == nil && linkPositions.Match(raw) {
			delete(out, "id")
			out["custom_metadata"] = linkPositions.ReplaceAllString(string(raw), "")
		}
		return out
	case string:
		if raw, err := base64.StdEncoding.DecodeString(v); err == nil && len(v) > 3000 {
			return fmt.Sprintf("{%d bytes}", len(raw))
		}
	}
	return v
}

// differences returns the calls that the server answers differently, with the reasons.
func differences(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile("testdata/recorded/differences.txt")
	if err != nil {
		t.Fatal(err)
	}
	known, why := make(map[string]string), ""
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if reason, ok := strings.CutPrefix(line, "# "); ok {
			why = reason
			continue
		}
		group, numbers, _ := strings.Cut(line, " ")
		for n := range strings.FieldsSeq(numbers) {
			from, to, more := strings.Cut(n, "-")
			if !more {
				to = from
			}
			first, _ := strconv.Atoi(from)
			last, err := strconv.Atoi(to)
			if err != nil {
				t.Fatalf("differences.txt: %q", line)
			}
			for ; first <= last; first++ {
				known[fmt.Sprint(group, " ", first)] = why
			}
		}
	}
	return known
}

func isCaughtUp(answer any) bool {
	m, ok := answer.(map[string]any)
	_, caughtUp := m["caught_up"]
	return ok && caughtUp
}

// sometimes is the prefix of a reason if the difference depends on timing.
const sometimes = "sometimes: "

// A strict server must answer as EventStoreDB did, except for the listed differences.
func TestRecordedAnswers(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	known := differences(t)
	for _, group := range []string{"append", "delete", "read", "all", "subscribe", "links"} {
		t.Run(group, func(t *testing.T) {
			t.Parallel()
			store := newSystemStore()
			var later atomic.Int64 // how far the server's clock is ahead
			clock := func() time.Time { return time.Now().Add(time.Duration(later.Load())) }
			store.SetClock(clock)
			// The first event of an EventStoreDB is its own.
			if _, err := store.Append(t.Context(), "$$$scavenges", eventstore.NoStream(), eventstore.Proposed{
				ID: eventstore.EventID{1}, Type: "$metadata",
				Data: []byte(`{"$maxAge":2592000,"$acl":{"$r":"$ops","$w":[],"$d":[],"$mr":[],"$mw":[]}}`),
			}); err != nil {
				t.Fatal(err)
			}
			cfg := esdbservertest.Strict(store, esdbservertest.Options{})
			cfg.Clock = clock
			r := &replay{node: start(t, cfg), saved: make(map[string]any)}
			var open []*openCall
			end := func(o *openCall) {
				wait := 10 * time.Second
				why, listed := known[fmt.Sprint(group, " ", o.N)]
				if *showRecorded || listed || (o.Status == "left" && len(o.Answers) == 0) {
					wait = 100 * time.Millisecond
				}
				differs := r.end(o, wait)
				if *showRecorded && differs != "" {
					fmt.Printf("== %s %d %s: %s\n", group, o.N, o.About, differs)
					return
				}
				switch {
				case differs != "" && !listed:
					t.Errorf("%d %s: %s", o.N, o.About, differs)
				case differs == "" && listed && !strings.HasPrefix(why, sometimes) && len(o.Answers) > 0:
					// Without a recorded answer, the server may only be slow.
					t.Errorf("%d %s: the answer is the same, but differences.txt lists it: %s", o.N, o.About, why)
				}
			}
			for _, c := range recordedCalls(t, group) {
				if strings.HasPrefix(c.About, "after $maxAge 1: read") {
					later.Store(int64(time.Hour)) // the recorded events had expired
				}
				o := r.begin(t, c)
				if c.Until > c.N {
					// Wait until this subscription has started and caught up, so that it sees the
					// next call's events live.
					if first, ok := <-o.answers; ok {
						o.got = append(o.got, first)
					}
					for slices.ContainsFunc(o.Answers, isCaughtUp) && !slices.ContainsFunc(o.got, isCaughtUp) {
						answer, ok := <-o.answers
						if !ok {
							break
						}
						o.got = append(o.got, answer)
					}
					open = append(open, o)
				} else {
					end(o)
				}
				open = slices.DeleteFunc(open, func(o *openCall) bool {
					if o.Until == c.N {
						end(o)
					}
					return o.Until == c.N
				})
			}
		})
	}
}
