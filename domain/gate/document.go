package gate

import (
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// PolicyVersion is the version of the policy format that this program reads.
const PolicyVersion = 1

// A PolicyDocument is the content of a policy file. The program decodes it from YAML,
// where it must reject unknown keys and nulls, and records it as JSON in Loaded, with
// the same names. Compile checks it.
//
//	version: 1
//	clock_skew: 30s
//	people:
//	  alice:
//	    keys:
//	      - key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAA… alice@laptop
//	        format: ssh
//	        not_after: 2027-11-23T00:00:00Z
//	  bob:
//	    keys:
//	      - key: sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5… bob
//	        format: ssh
//	roles:
//	  operator:
//	    holders: [alice, bob]
//	    quorum: 2
//	    max_lifetime: 24h
//	    allow:
//	      - classes: [guest-destroy]
//	        on: {vmids: [100-199], pools: [test]}
//	        only: {tags: [disposable]}
//	  resolver:
//	    holders: [alice, bob]
//	    quorum: 2
//	    max_lifetime: 1h
//	    resolve: true
//	benign:
//	  - callers: [terraform]
//	    classes: [guest-start, snapshot-create]
//	    on: {pools: [test]}
type PolicyDocument struct {
	// Version is 1.
	Version int `json:"version" yaml:"version"`
	// ClockSkew is how far a document's not_before may be in the future: a duration up
	// to MaxClockSkew, by default DefaultClockSkew. Expiry has no tolerance.
	ClockSkew string `json:"clock_skew,omitempty" yaml:"clock_skew,omitempty"`
	// People are those whose signatures can count, by name. Each key belongs to one
	// person, and is listed once.
	People map[string]Person `json:"people" yaml:"people"`
	// Roles are the roles that signed documents name, by name. Names of people
	// and roles are 1 to 64 ASCII letters, digits and . _ - @ and begin with a
	// letter or digit. They are case-sensitive, but two people, or two roles,
	// must differ in more than case.
	Roles map[string]Role `json:"roles" yaml:"roles"`
	// Benign are the rules that allow benign classes without a signature. Without
	// rules none is allowed.
	Benign []BenignRule `json:"benign,omitempty" yaml:"benign,omitempty"`
	// WithoutApproval are the rules that let calls to stop or restart guests pass the gateway. Without rules, people are asked.
	WithoutApproval []PowerRule `json:"without_approval,omitempty" yaml:"without_approval,omitempty"`
}

// A Person is someone who signs.
type Person struct {
	// Keys are the person's keys, at least one. Keep a retired key with revoked_at, so
	// that refusals of its signatures name the person.
	Keys []Key `json:"keys" yaml:"keys"`
}

// A Key is an enrolled public key. Times are RFC 3339 in UTC, in whole
// seconds.
type Key struct {
	// Key is a line as in an OpenSSH public key file, of the type ssh-ed25519, ssh-rsa, ecdsa-sha2-nistp256,
	// sk-ssh-ed25519@openssh.com or sk-ecdsa-sha2-nistp256@openssh.com.
	Key string `json:"key" yaml:"key"`
	// Format is how the key signs: ssh (as ssh-keygen -Y sign does), raw (plain
	// Ed25519) or webauthn (a passkey, on a web page). Required.
	Format string `json:"format" yaml:"format"`
	// Origins are the origins of the pages on which a passkey may sign, such as
	// https://writ.example.org:7420. The default is the host that the passkey was made
	// for, with https and the default port.
	Origins []string `json:"origins,omitempty" yaml:"origins,omitempty"`
	// The key is valid from NotBefore until just before NotAfter. Both are compared with
	// the time of the decision, as nothing proves when a signature was made.
	NotBefore string `json:"not_before,omitempty" yaml:"not_before,omitempty"`
	NotAfter  string `json:"not_after,omitempty" yaml:"not_after,omitempty"`
	// RevokedAt is the time from which all signatures by the key are refused, including
	// older ones. With NotBefore one second before the key's end, that holds at any time: see IsAlwaysRevoked.
	RevokedAt string `json:"revoked_at,omitempty" yaml:"revoked_at,omitempty"`
	Comment   string `json:"comment,omitempty" yaml:"comment,omitempty"`
}

// A Role says what its holders may sign together.
type Role struct {
	// Holders are the people whose signatures count in the role.
	Holders []string `json:"holders" yaml:"holders"`
	// Quorum is how many holders must sign, from 1 to their number. A person who signs
	// with two keys counts once.
	Quorum int `json:"quorum" yaml:"quorum"`
	// MaxLifetime is the longest time from a document's not_before to its expires_at. It
	// is from MinLifetime to MaxLifetime. Required.
	MaxLifetime string `json:"max_lifetime" yaml:"max_lifetime"`
	// RequesterCounts makes the signature of a document's requester (requested_by) count
	// toward the quorum.
	RequesterCounts bool `json:"requester_counts,omitzero" yaml:"requester_counts,omitempty"`
	// FIDO is what signatures must prove to count.
	FIDO FIDO `json:"fido,omitzero" yaml:"fido,omitempty"`
	// OffWeb is how many of the signers must sign outside the web page, with a key that
	// is not a passkey. An attacker who controls the page could show people another
	// document than they sign.
	OffWeb int `json:"off_web,omitzero" yaml:"off_web,omitempty"`
	// Resolve allows the role to sign resolutions, for ops on all targets. The rules of
	// Allow don't apply to resolutions.
	Resolve bool `json:"resolve,omitzero" yaml:"resolve,omitempty"`
	// Unfreeze allows the role to end a freeze of all standing orders.
	Unfreeze bool `json:"unfreeze,omitzero" yaml:"unfreeze,omitempty"`
	// MaxStandingLifetime is the same as MaxLifetime for standing orders, from MinLifetime to
	// MaxStandingLifetime. The default is the role's MaxLifetime.
	MaxStandingLifetime string `json:"max_standing_lifetime,omitzero" yaml:"max_standing_lifetime,omitempty"`
	// Allow are the rules, at least one unless the role resolves or unfreezes. A single rule
	// must grant an op; rules don't combine.
	Allow []Rule `json:"allow,omitempty" yaml:"allow,omitempty"`
}

// FIDO are requirements that only signatures by FIDO keys can meet.
type FIDO struct {
	Touch bool `json:"touch,omitzero" yaml:"touch,omitempty"` // the authenticator was touched
	PIN   bool `json:"pin,omitzero" yaml:"pin,omitempty"`     // the person was verified, by PIN or biometrics
}

// Tokenless is the recorded caller of submissions without an API token. A BenignRule
// can't name it.
const Tokenless = "local"

// Subject returns a recorded caller for the beginning of a sentence.
func Subject(caller string) string {
	if caller == Tokenless {
		return "A user of writ's machine"
	}
	return caller
}

// A BenignRule allows callers to run benign classes on targets without a signature. A
// single rule must grant caller, class and target; rules don't combine.
type BenignRule struct {
	// Callers are the exact names of API tokens, at least one. Tokenless is not allowed,
	// as it would name every local process.
	Callers []string `json:"callers" yaml:"callers"`
	// Classes are benign classes, at least one.
	Classes []op.Class `json:"classes" yaml:"classes"`
	// On and Only are as in a Rule.
	On   On   `json:"on" yaml:"on"`
	Only Only `json:"only,omitzero" yaml:"only,omitempty"`
}

// A Rule allows classes on targets.
type Rule struct {
	// Classes are classes that need signatures, at least one.
	Classes []op.Class `json:"classes" yaml:"classes"`
	// On grants targets.
	On On `json:"on" yaml:"on"`
	// Only restricts what On grants.
	Only Only `json:"only,omitzero" yaml:"only,omitempty"`
	// Standing also allows standing orders without undo within this rule. Programs can then order ops without
	// signatures, as far as a signed standing order allows them.
	Standing bool `json:"standing,omitzero" yaml:"standing,omitempty"`
	// Undo is how long a guest stays in the recycle bin before guest-destroy may destroy it, such as 14d, up to
	// MaxUndo. Other classes don't wait. It requires a service user (host.proxmox.user).
	Undo string `json:"undo,omitzero" yaml:"undo,omitempty"`
	// StandingUndo also allows standing orders with at least the rule's Undo. Guests that programs remove under
	// them wait in the recycle bin, and are then destroyed without an approval. It requires Undo.
	StandingUndo bool `json:"standing_undo,omitzero" yaml:"standing_undo,omitempty"`
	// Backup is the backup without which guest-destroy doesn't destroy a guest in the recycle bin. It requires Undo.
	Backup Backup `json:"backup,omitzero" yaml:"backup,omitempty"`
	// ProtectBackup makes writ protect that backup first, so that retention doesn't remove it. It requires Backup.
	ProtectBackup bool `json:"protect_backup,omitzero" yaml:"protect_backup,omitempty"`
}

// On grants the targets that at least one of its members grants. It needs at least one
// member. All comparisons are exact and case-sensitive.
type On struct {
	// VMIDs are single VMIDs ("250") and inclusive ranges ("100-199"). They grant guests,
	// including ones that don't exist yet.
	VMIDs []string `json:"vmids,omitempty" yaml:"vmids,omitempty"`
	// Pools are resource pools. They grant the guests that are in them now, but not those
	// in nested pools, and no volumes, backups or storages.
	Pools []string `json:"pools,omitempty" yaml:"pools,omitempty"`
	// Storages grant a target only if it has volumes, and *all* storages with its volumes
	// are listed: an op on a guest can affect all its disks. If a storage has several
	// names, all of them must be listed.
	Storages []string `json:"storages,omitempty" yaml:"storages,omitempty"`
	// Topics grant the calls of host-call, and are the only member of its rule.
	Topics []class.Topic `json:"topics,omitempty" yaml:"topics,omitempty"`
}

// Only restricts what On grants. A target must meet every member that is given, and so
// must exist. Admins with few rights can change a guest's name, tags and node, so these
// never grant anything.
type Only struct {
	// Names are guest names, or prefixes with an asterisk at the end ("web-*"). One must
	// match.
	Names []string `json:"names,omitempty" yaml:"names,omitempty"`
	// Tags are tags that the guest must *all* have. To accept one of several tags, write
	// several rules.
	Tags []string `json:"tags,omitempty" yaml:"tags,omitempty"`
	// Nodes are nodes, one of which the target must really be on, whatever the document
	// says.
	Nodes []string `json:"nodes,omitempty" yaml:"nodes,omitempty"`
}

// Digest identifies what the policy says. The comments and layout of its file don't change it.
func (d PolicyDocument) Digest() (op.Digest, error) {
	text, err := op.Marshal(d)
	return op.DigestOf(text), err
}

// TypeLoaded is the type of the event that puts a policy in force, in PolicyStream.
const (
	TypeLoaded   = "PolicyLoaded"
	PolicyStream = "policy"
)

// Loaded records a whole policy before it takes effect, so that an auditor can compile it
// and repeat every decision.
type Loaded struct {
	Serial   uint64    `json:"serial"` // increases with each policy
	Agent    string    `json:"agent"`
	Instance string    `json:"instance"`
	At       time.Time `json:"at"` // UTC
	// SourceSHA256 is the digest of the policy file's bytes.
	SourceSHA256 op.Digest      `json:"source_sha256"`
	Policy       PolicyDocument `json:"policy"`
}

// IsTemplate reports whether the document is the empty policy that packages install. It allows nothing.
func (d PolicyDocument) IsTemplate() bool {
	got, err := d.Digest()
	want, _ := PolicyDocument{Version: 1, People: map[string]Person{}, Roles: map[string]Role{}}.Digest() // never fails
	return err == nil && got == want
}
