package op

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
)

// CheckNodeName validates the name of a Proxmox VE node, which becomes part of a request's path.
func CheckNodeName(s string) error {
	if s == "" || len(s) > 63 {
		return fmt.Errorf("%q is not a node name: 1 to 63 characters are required", clip(s))
	}

	for i := range len(s) {
		c := s[i]
		inner := i > 0 && i < len(s)-1
		innerHyphen := inner && c == '-'
		if !isAlphanumeric(c) && !innerHyphen {
			return fmt.Errorf("%q is not a node name: letters, digits and inner hyphens only", clip(s))
		}
	}
	return nil
}

// CheckStorageName validates the name of a storage, pool or volume group (Proxmox VE: pve-common
// JSONSchema.pm#parse_storage_id).
func CheckStorageName(s string) error {
	if len(s) < 2 || len(s) > 100 {
		return fmt.Errorf("%q is not a storage name: 2 to 100 characters are required", clip(s))
	}

	for i := range len(s) {
		c := s[i]
		inner := i > 0 && i < len(s)-1
		laterDigit := i > 0 && isDigit(c)
		innerMark := inner && strings.IndexByte("-_.", c) >= 0
		if isLetter(c) || laterDigit || innerMark {
			continue
		}
		return fmt.Errorf("%q is not a storage name: use letters, digits and - _ . only, begin with a letter, "+
			"and end with a letter or digit", clip(s))
	}
	return nil
}

// maxVolumeID is Proxmox VE's limit for the id of an archive.
const maxVolumeID = 255

// CheckVolumeID validates a volume id, and rejects ids that could name another volume in a request's path.
func CheckVolumeID(s string) error {
	storage, name, ok := strings.Cut(s, ":")
	if !ok || name == "" || len(s) > maxVolumeID {
		return fmt.Errorf("%q is not a volume id: use the form storage:name, with at most %d characters", clip(s), maxVolumeID)
	}
	if err := CheckStorageName(storage); err != nil {
		return err
	}

	for i := range len(name) {
		c := name[i]
		if !isAlphanumeric(c) && strings.IndexByte("-_.+=@:/", c) < 0 {
			return fmt.Errorf("%q is not a supported volume id: letters, digits and - _ . + = @ : / only. "+
				"Rename the file on the node with mv; pvesm path shows where it is", clip(s))
		}
	}

	for part := range strings.SplitSeq(name, "/") {
		if part == "" || part == "." || part == ".." {
			return fmt.Errorf("%q is not a volume id: a part of its path is empty, \".\" or \"..\"", clip(s))
		}
	}
	return nil
}

// checkDisk validates a disk's path (Proxmox VE: pve-storage API2/Disks.pm), and rejects empty parts.
func checkDisk(s string) error {
	name, ok := strings.CutPrefix(s, "/dev/")
	if !ok || len(s) > 64 {
		return fmt.Errorf("%q is not the path of a device, such as /dev/sdb", clip(s))
	}

	for part := range strings.SplitSeq(name, "/") {
		if part == "" {
			return fmt.Errorf("%q is not the path of a device: it has an empty part", clip(s))
		}
		for i := range len(part) {
			if !isAlphanumeric(part[i]) {
				return fmt.Errorf("%q is not the path of a device: letters, digits and slashes only", clip(s))
			}
		}
	}
	return nil
}

// CheckSnapshotName validates the name of a snapshot (Proxmox VE: pve-common JSONSchema.pm, format pve-configid, at
// most 40 characters). The host uses the name current for the guest's present state.
func CheckSnapshotName(s string) error {
	if len(s) < 2 || len(s) > 40 || s == "current" {
		return fmt.Errorf("%q is not a snapshot name: 2 to 40 characters are required, and \"current\" is reserved", clip(s))
	}

	for i := range len(s) {
		c := s[i]
		allowed := isLetter(c)
		if i > 0 {
			allowed = isAlphanumeric(c) || c == '-' || c == '_'
		}
		if !allowed {
			return fmt.Errorf("%q is not a snapshot name: a letter, then letters, digits, - and _ only", clip(s))
		}
	}
	return nil
}

// clip limits the length of untrusted text in errors.
func clip(s string) string {
	if len(s) <= 64 {
		return s
	}
	return s[:64] + "…"
}

// A Digest is a SHA-256 hash. In JSON it is lower-case hex.
type Digest [sha256.Size]byte

// MarshalText implements encoding.TextMarshaler.
func (d Digest) MarshalText() ([]byte, error) { return hexText(d[:]), nil }

// UnmarshalText accepts only lower-case hex of the right length.
func (d *Digest) UnmarshalText(text []byte) error { return parseHex(d[:], text) }

// String returns lower-case hex.
func (d Digest) String() string { return hex.EncodeToString(d[:]) }

// IsZero reports whether the digest is missing. Encoders use it for omitzero.
func (d Digest) IsZero() bool { return d == Digest{} }

// A Claim distinguishes claimants of the same operation.
type Claim [16]byte

// MarshalText implements encoding.TextMarshaler.
func (c Claim) MarshalText() ([]byte, error) { return hexText(c[:]), nil }

// UnmarshalText accepts only lower-case hex of the right length.
func (c *Claim) UnmarshalText(text []byte) error { return parseHex(c[:], text) }

// An ID identifies an event. It is a UUID of version 8.
type ID [16]byte

// String returns the UUID's text form.
func (id ID) String() string {
	b := hex.AppendEncode(make([]byte, 0, 36), id[:4])
	for _, part := range [][]byte{id[4:6], id[6:8], id[8:10], id[10:]} {
		b = hex.AppendEncode(append(b, '-'), part)
	}
	return string(b)
}

// EventID derives an event's id from its stream, revision and content. A repeated append has the same id, so the store can
// recognise it. Claimants of the same operation have different claims, and therefore different data and ids, so no
// store can mistake one claimant's append for a retry of another's. (EventStoreDB reports success for an append if the
// event ids at the expected revision match, without comparing the data.)
func EventID(stream string, revision uint64, typ string, data []byte) ID {
	sum := hashFields("writ-event-id-v1", []byte(stream), uint64Bytes(revision), []byte(typ), data)
	var id ID
	copy(id[:], sum[:16])
	id[6] = id[6]&0x0f | 0x80 // version 8
	id[8] = id[8]&0x3f | 0x80 // variant of RFC 9562
	return id
}

// OpIDDigits is the length of an op id, which is shorter than any nonce.
const OpIDDigits = 20

// OpID derives an attempt's op id. The id is safe to publish, because it doesn't reveal the nonce.
func OpID(n Nonce, attempt int, claim Claim) string { //nolint:revive // "op id" is a term; an ID belongs to an event
	sum := hashFields("writ-op-id-v1", []byte(n), uint64Bytes(uint64(attempt)), claim[:])
	return hex.EncodeToString(sum[:OpIDDigits/2])
}

func hexText(b []byte) []byte { return hex.AppendEncode(nil, b) }

func parseHex(dst, text []byte) error {
	if len(text) != hex.EncodedLen(len(dst)) {
		return fmt.Errorf("got %d hex digits, want %d", len(text), hex.EncodedLen(len(dst)))
	}
	for i, c := range text {
		if !isHexDigit(c) {
			return fmt.Errorf("byte %d is not a lower-case hex digit", i)
		}
	}

	_, err := hex.Decode(dst, text)
	return err
}

// DigestOf returns the SHA-256 hash of b.
func DigestOf(b []byte) Digest { return sha256.Sum256(b) }

func isAlphanumeric(c byte) bool { return isLetter(c) || isDigit(c) }

func isLetter(c byte) bool {
	lower := 'a' <= c && c <= 'z'
	upper := 'A' <= c && c <= 'Z'
	return lower || upper
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
