//go:build slow || long

package service

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/secure-systems-lab/go-securesystemslib/dsse"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/domain/signedop"
)

// repeat appends the other periods of an aged ledger. The desks would take half an hour for 100,000 ops.
func (h *ciHistory) repeat(p agedPlan) {
	ctx, ledger := h.tb.Context(), string(h.store.LedgerID())
	var first []eventstore.Recorded
	tails, sealed := make(map[string]op.Tail), seal.Seal{Ledger: ledger}
	for e, err := range h.store.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{}) {
		h.must(err)
		tails[string(e.Stream)], err = op.TailAfter(op.Record{Revision: uint64(e.Revision), ID: op.ID(e.ID), Metadata: e.Metadata})
		h.must(err)
		sealed.Add(&e)
		if e.Stream != gate.PolicyStream && !strings.HasPrefix(string(e.Stream), "agent-") {
			first = append(first, e)
		}
	}
	for period := 1; period < p.periods; period++ {
		c := agedCopier{ciHistory: h, period: period, workdays: p.workdays, signer: faultSigner(), known: make(map[string]string)}
		for _, e := range first {
			if e.Type == request.TypeMade { // its draft comes first, in a stream that is named after the document's digest
				c.copyJSON(e.Data)
			}
		}
		for _, e := range first {
			var meta op.Metadata
			h.must(op.Unmarshal(e.Metadata, &meta))
			data := c.copyData(e, sealed)
			stream := c.copyStream(string(e.Stream))
			rec, tail, err := tails[stream].Seal(ledger, stream, c.copyText("", c.copyStream(meta.Correlation)), e.Type, data)
			h.must(err)
			tails[stream] = tail
			h.skip(e.RecordedAt.AddDate(0, 0, period*agedPeriod).Sub(h.Now())) // the store's clock
			h.must(journal.AppendRecord(ctx, h.store, stream, rec).Err)
			added, err := h.store.Head(ctx, eventstore.StreamID(stream))
			h.must(err)
			sealed.Add(&added)
		}
	}
}

// An agedCopier moves the events of the first period to a later one, with new times, ids, guests and signatures.
type agedCopier struct {
	*ciHistory

	period, workdays int
	signer           signedop.Signer
	known            map[string]string // the replacements of texts that are computed from others
	document         []byte            // the newest; its approval follows it directly
}

func (c *agedCopier) copyStream(name string) string {
	if kind, id, found := strings.Cut(c.moveVMIDs(name), "-"); found {
		return kind + "-" + c.copyText("", id)
	}
	return name
}

func (c *agedCopier) copyData(e eventstore.Recorded, sealed seal.Seal) []byte {
	switch e.Type {
	case op.TypeStarted:
		var was op.Started
		c.must(op.Unmarshal(e.Data, &was))
		claim, _ := hex.DecodeString(c.copyText("", hex.EncodeToString(was.Claim[:])))
		c.known[was.OpID] = op.OpID(op.Nonce(c.copyText("", string(was.Nonce))), was.Attempt, op.Claim(claim))
		if intent, _ := op.Marshal(was.Intent); was.Keyless {
			c.copyDocument(intent)
		}
	case seal.Sealed{}.Type():
		var s seal.Sealed
		c.must(op.Unmarshal(c.copyJSON(e.Data), &s))
		s.Seal = sealed
		data, err := op.Marshal(s)
		c.must(err)
		return data
	}
	return c.copyJSON(e.Data)
}

// copyJSON replaces the texts of an object, none of which contains a quote.
func (c *agedCopier) copyJSON(data []byte) []byte {
	parts := strings.Split(c.moveVMIDs(string(data)), `"`)
	for i := 3; i < len(parts); i += 2 {
		if parts[i-1] == ":" {
			parts[i] = c.copyText(parts[i-2], parts[i])
		}
	}
	return []byte(strings.Join(parts, `"`))
}

// moveVMIDs gives people's guests one of five ranges of VMIDs.
func (c *agedCopier) moveVMIDs(text string) string {
	from, to := strconv.Itoa(firstWebVMID/1000), strconv.Itoa(firstWebVMID/1000+c.period%5)
	for _, before := range []string{`"vmid":`, "/qemu/", ":vm-", "qmdestroy:", bin.StreamPrefix} {
		text = strings.ReplaceAll(text, before+from, before+to)
	}
	return text
}

var agedNamesPerDay = map[string]int{"web": 10, "build": 5, "scratch": 1}

func (c *agedCopier) copyText(member, text string) string {
	if known, ok := c.known[text]; ok {
		return known
	}
	kind, number, _ := strings.Cut(text, "-")
	switch {
	case member == "document" || member == "envelope" || member == "signature":
		raw, err := base64.StdEncoding.DecodeString(text)
		c.must(err)
		return base64.StdEncoding.EncodeToString(c.copySigned(member, raw))
	case member == "smbios_uuid":
		return fmt.Sprintf("%08x%s", c.period, text[8:])
	case member == "upid" && text != "":
		fields := strings.Split(text, ":")
		began, _ := strconv.ParseInt(fields[4], 16, 64)
		fields[4] = fmt.Sprintf("%08X", time.Unix(began, 0).UTC().AddDate(0, 0, c.period*agedPeriod).Unix())
		return strings.Join(fields, ":")
	case agedNamesPerDay[kind] > 0:
		n, _ := strconv.Atoi(number)
		return fmt.Sprint(kind, "-", n+c.period*c.workdays*agedNamesPerDay[kind])
	case len(text) == 32 && strings.Trim(text, "0123456789abcdef") == "": // a nonce or a claim
		sum := sha256.Sum256(fmt.Append(nil, c.period, text))
		return hex.EncodeToString(sum[:16])
	case len(kind) == len("2026") && len(text) >= len(time.DateOnly):
		if day, err := time.Parse(time.DateOnly, text[:len(time.DateOnly)]); err == nil {
			return day.AddDate(0, 0, c.period*agedPeriod).Format(time.DateOnly) + text[len(time.DateOnly):]
		}
	}
	return text
}

func (c *agedCopier) copySigned(member string, raw []byte) []byte {
	switch member {
	case "document":
		c.document = c.copyDocument(raw)
		return c.document
	case "signature":
		return c.sign(signedop.PayloadType, c.document)
	}
	var e dsse.Envelope
	c.must(json.Unmarshal(raw, &e))
	payload, err := e.DecodeB64Payload()
	c.must(err)
	payload = c.copyDocument(payload)
	text := strings.Replace(string(raw), e.Payload, base64.StdEncoding.EncodeToString(payload), 1)
	for _, s := range e.Signatures {
		text = strings.Replace(text, s.Sig, base64.StdEncoding.EncodeToString(c.sign(e.PayloadType, payload)), 1)
	}
	return []byte(text)
}

// copyDocument is copyJSON for an object that events name by its digest.
func (c *agedCopier) copyDocument(was []byte) []byte {
	now := c.copyJSON(was)
	c.known[op.DigestOf(was).String()] = op.DigestOf(now).String()
	return now
}

func (c *agedCopier) sign(payloadType string, payload []byte) []byte {
	signature, err := c.signer.Sign(dsse.PAE(payloadType, payload))
	c.must(err)
	return signature
}
