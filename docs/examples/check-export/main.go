// Check-export checks an export of a ledger without any of writ's code. It follows docs/audit.md and docs/events.md, and only uses
// the standard library, so that an auditor can read all of it.
//
//	go run ./docs/examples/check-export -seals seals.txt ledger.ndjson
//
// It stops at the first check that fails. It checks no signatures: check-op.sh does that for one op.
package main

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"
)

func main() {
	seals := flag.String("seals", "", "a plain text with the seals that you have kept")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: check-export [-seals FILE] EXPORT")
		os.Exit(2)
	}

	summary, err := check(flag.Arg(0), *seals)
	if err != nil {
		fmt.Printf("FAILED: %v. No signatures were checked.\n", err)
		os.Exit(1)
	}
	fmt.Printf("PASSED: %s No signatures were checked, nor the gateway's changes.\n", summary)
}

func check(exportPath, sealsPath string) (summary string, err error) {
	file, err := os.Open(exportPath) //nolint:gosec // the user names the file
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }()

	l := &ledger{streams: map[string]stream{}, states: map[string]string{}, sealHashes: []digest{{}}}
	if err := l.read(bufio.NewReader(file)); err != nil {
		return "", err
	}

	summary = fmt.Sprintf("the manifest, %d chains, %d recorded seals and %d ops are consistent. ", len(l.streams), l.seals, len(l.states))
	if l.foreign > 0 {
		summary += fmt.Sprintf("Skipped: %d events without a chain, which should be those of other programs. ", l.foreign)
	}
	if sealsPath == "" {
		return summary + "Without -seals, the ledger may have been shortened or rewritten.", nil
	}

	covered, err := l.checkKeptSeals(sealsPath)
	return summary + covered, err
}

type digest = [sha256.Size]byte

// A ledger is what the lines so far have shown.
type ledger struct {
	id         string
	events     uint64
	position   uint64
	foreign    int               // events without a chain
	seals      int               // on record
	streams    map[string]stream // by name
	states     map[string]string // of the ops, by nonce
	sealHashes []digest          // by the number of sealed events
}

type stream struct {
	next  uint64 // revision
	chain digest
}

// A line is the header, an event or the manifest.
type line struct {
	Version int    `json:"writ_export"`
	Ledger  string `json:"ledger"`
	After   uint64 `json:"after"`

	Position uint64 `json:"position"`
	Stream   string `json:"stream"`
	Revision uint64 `json:"revision"`
	Type     string `json:"type"`
	Data     []byte `json:"data"`
	Metadata []byte `json:"metadata"`

	Manifest *manifest `json:"manifest"`
}

type manifest struct {
	Ledger       string `json:"ledger"`
	After        uint64 `json:"after"`
	Events       uint64 `json:"events"`
	LastPosition uint64 `json:"last_position"`
	Unreadable   uint64 `json:"unreadable"`
	SHA256       string `json:"sha256"`
}

func (l *ledger) read(export *bufio.Reader) error {
	start, _ := export.Peek(4) // a shorter file fails below
	if err := checkEncoding("the export", start); err != nil {
		return err
	}

	lines := sha256.New()
	for number := 1; ; number++ {
		text, err := export.ReadBytes('\n')
		if len(text) == 0 {
			return fmt.Errorf("the export ends without a manifest: %w", err)
		}

		// Programs on Windows may add a byte-order mark, and change the line ends.
		text = bytes.TrimPrefix(text, []byte("\ufeff"))
		text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))

		var next line
		err = decode(text, &next)
		switch {
		case err != nil:
		case number == 1:
			err = l.begin(next)
		case next.Manifest != nil:
			return l.end(*next.Manifest, lines.Sum(nil), export)
		default:
			err = l.add(next)
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", number, err)
		}

		lines.Write(text)
	}
}

// checkEncoding rejects gzip, and the zero bytes that UTF-16 adds to ASCII.
func checkEncoding(name string, text []byte) error {
	switch {
	case bytes.Contains(text, []byte("\x1f\x8b")):
		return fmt.Errorf("%s is compressed with gzip: unpack it first", name)
	case bytes.Contains(text, []byte{0}):
		return fmt.Errorf("%s has zero bytes, as in UTF-16: save it as UTF-8", name)
	}
	return nil
}

// decode rejects names such as "Data". Go would read that as "data", and so check other bytes than jq shows.
func decode(object []byte, into any) error {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(object, &members); err != nil {
		return err
	}

	for name := range members {
		if strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789_") != "" {
			return fmt.Errorf("unexpected member %q", name)
		}
	}
	return json.Unmarshal(object, into)
}

func (l *ledger) begin(header line) error {
	if header.Version != 1 || header.After != 0 || header.Stream != "" {
		return errors.New("not the header of a whole export in version 1")
	}

	l.id = header.Ledger
	return nil
}

func (l *ledger) end(got manifest, sum []byte, rest *bufio.Reader) error {
	want := manifest{Ledger: l.id, Events: l.events, LastPosition: l.position, SHA256: hex.EncodeToString(sum)}
	if got != want {
		return fmt.Errorf("the manifest doesn't match the %d events before it", l.events)
	}

	more, err := io.ReadAll(rest)
	if len(bytes.TrimSpace(more)) > 0 {
		return errors.New("the manifest isn't the last line")
	}
	return err
}

func (l *ledger) add(e line) error {
	if e.Stream == "" {
		return errors.New("the event is unreadable")
	}
	if l.events > 0 && e.Position <= l.position {
		return fmt.Errorf("position %d follows %d", e.Position, l.position)
	}
	l.events++
	l.position = e.Position

	var metadata map[string]any
	_ = json.Unmarshal(e.Metadata, &metadata) // other programs needn't write JSON
	chain, _ := metadata["chain"].(string)
	nonce, isOp := strings.CutPrefix(e.Stream, "op-")
	mustBeChained := isOp || e.Stream == "seals" || l.streams[e.Stream].next > 0
	if chain == "" && !mustBeChained {
		l.foreign++
		return nil
	}

	if err := l.checkChain(e, chain); err != nil {
		return err
	}
	l.extendSeal(e)

	switch {
	case isOp:
		return l.checkOp(nonce, e)
	case e.Stream == "seals":
		return l.checkRecordedSeal(e)
	case e.Type == "OpSucceeded":
		return fmt.Errorf("the stream %q has a success, but is no op's", e.Stream)
	}
	return nil
}

// hash returns the SHA-256 of a prefix and some fields. Before each field comes its length.
func hash(prefix []byte, fields ...[]byte) digest {
	h := sha256.New()
	h.Write(prefix)
	for _, field := range fields {
		h.Write(bigEndian(uint64(len(field))))
		h.Write(field)
	}
	return digest(h.Sum(nil))
}

func bigEndian(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

func (l *ledger) checkChain(e line, recorded string) error {
	s := l.streams[e.Stream]
	chain := hash([]byte("writ-chain-v1"), []byte(l.id), []byte(e.Stream), bigEndian(e.Revision), []byte(e.Type), e.Data, s.chain[:])
	if e.Revision != s.next || hex.EncodeToString(chain[:]) != recorded {
		return fmt.Errorf("the chain of %q breaks at revision %d", e.Stream, s.next)
	}

	l.streams[e.Stream] = stream{next: s.next + 1, chain: chain}
	return nil
}

// transitions has the next state for each state and event. An op begins in the empty state, and the missing ones are final.
var transitions = map[string]map[string]string{
	"":             {"OpStarted": "started", "OpVoided": "voided"},
	"started":      {"OpLaunching": "launching", failedClean: "failed-clean"},
	"launching":    {"OpTaskRunning": "task-running", "OpFenced": "launching", "OpFailed": "failed", failedClean: "failed-clean"},
	"task-running": {"OpSucceeded": "succeeded", "OpFailed": "failed", failedClean: "failed-clean"},
	"failed-clean": {"OpStarted": "started", "OpFenceReleased": "failed-clean", "OpVoided": "voided"},
}

const failedClean = "OpFailed, effect none"

// checkOp also proves that a nonce succeeds at most once: its events are all in one stream, in which nothing follows a success.
func (l *ledger) checkOp(nonce string, e line) error {
	var data struct {
		Nonce  string `json:"nonce"`
		Effect string `json:"effect"`
	}
	if err := decode(e.Data, &data); err != nil {
		return err
	}
	if data.Nonce != nonce {
		return fmt.Errorf("the stream %q has an event of the nonce %q", e.Stream, data.Nonce)
	}

	event := e.Type
	if event == "OpFailed" && data.Effect == "none" {
		event = failedClean
	}
	next, isAllowed := transitions[l.states[nonce]][event]
	if !isAllowed {
		return fmt.Errorf("in %q, %q can't follow the state %q", e.Stream, event, l.states[nonce])
	}

	l.states[nonce] = next
	return nil
}

func (l *ledger) extendSeal(e line) {
	if strings.HasPrefix(e.Stream, "$") || e.Stream == "store" {
		return
	}

	previous := l.sealHashes[len(l.sealHashes)-1]
	l.sealHashes = append(l.sealHashes, hash(previous[:], []byte(e.Stream), bigEndian(e.Revision), []byte(e.Type), e.Data))
}

func (l *ledger) matches(events uint64, sum string) bool {
	return events < uint64(len(l.sealHashes)) && hex.EncodeToString(l.sealHashes[events][:]) == sum
}

func (l *ledger) checkRecordedSeal(e line) error {
	var seal struct {
		Events uint64 `json:"events"`
		Hash   string `json:"hash"`
	}
	if err := decode(e.Data, &seal); err != nil {
		return err
	}
	if !l.matches(seal.Events, seal.Hash) {
		return fmt.Errorf("the export contradicts the recorded seal of %d events", seal.Events)
	}

	l.seals++
	return nil
}

var (
	sealForm = regexp.MustCompile(`writ-seal\s+v1\s+([0-9a-f]{16})\s+([0-9]{1,19})\s+([0-9a-f]{64})`)
	// sealTrace matches what is left of a seal that was cut off, garbled or autocorrected.
	sealTrace = regexp.MustCompile(`(?i)writ-seal(?:[^a-z]|$)|writ\W*seal\W*v\W?[0-9]|v1\s+[0-9a-f]{16}\b`)
	// sealAddress matches the name of a mailbox such as writ-seal@example.org.
	sealAddress  = regexp.MustCompile(`(?i)writ-seal[\w.+-]*@`)
	base64Header = regexp.MustCompile(`(?i)content-transfer-encoding:\s*base64`)
)

// mailWraps joins the lines that a mail has wrapped as quoted-printable.
var mailWraps = strings.NewReplacer("=\r\n", "", "=\n", "")

// readSeals returns the matches of sealForm in a file. It fails if the file may hold a seal that it can't read, because that
// could be the one that contradicts the export.
func readSeals(path string) ([][]string, error) {
	raw, err := os.ReadFile(path) //nolint:gosec // the user names the file
	if err != nil {
		return nil, err
	}
	if err := checkEncoding(path, raw); err != nil {
		return nil, err
	}
	if base64Header.Match(raw) || sealTrace.Match(decodeBase64Lines(raw)) {
		return nil, fmt.Errorf("%s has parts in base64, which can hide a seal: save the seals as plain text", path)
	}

	text := mailWraps.Replace(string(raw))
	rest := sealForm.ReplaceAllString(text, " ")
	rest = sealAddress.ReplaceAllString(rest, " ")
	if trace := sealTrace.FindString(rest); trace != "" {
		return nil, fmt.Errorf("a seal in %s can't be read, at %q: save it as plain text", path, trace)
	}
	return sealForm.FindAllStringSubmatch(text, -1), nil
}

// decodeBase64Lines joins the contents of all lines that are valid base64, without the zero bytes of UTF-16.
func decodeBase64Lines(text []byte) []byte {
	var all []byte
	for encoded := range bytes.Lines(text) {
		if decoded, err := base64.StdEncoding.AppendDecode(nil, bytes.TrimSpace(encoded)); err == nil {
			all = append(all, decoded...)
		}
	}
	return bytes.ReplaceAll(all, []byte{0}, nil)
}

// checkKeptSeals compares the seals in a file, and says how much they cover.
func (l *ledger) checkKeptSeals(path string) (string, error) {
	seals, err := readSeals(path)
	if err != nil {
		return "", err
	}

	var covered uint64
	for i, seal := range seals {
		events, err := strconv.ParseUint(seal[2], 10, 64)
		switch {
		case err != nil:
			return "", fmt.Errorf("seal %d in %s can't be read: save it as plain text", i+1, path)
		case seal[1] != l.id:
			return "", fmt.Errorf("seal %d in %s belongs to another ledger, %s", i+1, path, seal[1])
		case !l.matches(events, seal[3]):
			return "", fmt.Errorf("the export contradicts your seal of %d events", events)
		}
		covered = max(covered, events)
	}

	if len(seals) == 0 {
		return "", fmt.Errorf("%s has no seal in plain text", path)
	}
	return fmt.Sprintf("Your seals (%d) cover the first %d of %d events.", len(seals), covered, len(l.sealHashes)-1), nil
}
