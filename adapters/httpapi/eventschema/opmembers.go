package eventschema

import (
	"cmp"
	"reflect"
	"strings"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/writ-pve/writ/domain/op"
)

// describeMembers describes the members of an op's event at every depth. name is the event's type, or that of the enclosing member.
func describeMembers(name string, object *jsonschema.Schema) {
	for member, s := range cmp.Or(object.Items, object).Properties {
		s.Description = cmp.Or(opMembers[name][member], opMembers[anyObject][member])
		describeMembers(member, s)
	}
}

// paramDescriptions returns the texts that the OpenAPI document has, too.
func paramDescriptions() map[string]string {
	texts := make(map[string]string)
	for _, field := range reflect.VisibleFields(reflect.TypeFor[op.Params]()) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		texts[name] = field.Tag.Get("doc")
	}
	return texts
}

// anyObject has the members that mean the same in several objects.
const anyObject = ""

// opMembers has the descriptions by object and member.
var opMembers = map[string]map[string]string{
	anyObject: {
		"op_id":         "The id of the attempt. It doesn't reveal the nonce.",
		"nonce":         "Identifies the op. A nonce takes effect at most once.",
		"attempt":       "The number of the attempt, from 1. It is 0 if the op was voided before any.",
		"class":         "What the op does, such as guest-destroy. It can be empty in OpVoided.",
		"target":        "What the op acts on. It can be empty in OpVoided.",
		"agent":         "The name of the service.",
		"instance":      "The instance that recorded the event.",
		"epoch":         "That instance's term as the leader, or 0.",
		"at":            "When the event happened, by the service's clock. It is never before the stream's previous event.",
		"node":          "The name of the target's node.",
		"vmid":          "The guest's number, which a later guest can reuse.",
		"type":          "The guest's type: qemu or lxc.",
		"found":         "Whether the target exists on the host.",
		"facts":         "What the gate compared with the policy's rules.",
		"policy_serial": "The serial of the policy that allowed it.",
		"signers":       "The signatures that counted. Under a standing order, they are those of that order.",
		"role":          "The role in which people signed.",
		"evidence":      "What the host's state showed about the effect.",
		"effect":        "What the attempt did to the host: none, done, partial or unknown. After none, the writ may run again.",
		"resolution":    "Set if people settled the outcome.",
		"size":          "The size in bytes, or 0 if it is unknown.",
		"users":         "The guests and other things that use it.",
		"id":            "The volume's id, as storage:name.",
		"ctime":         "The time of creation, in UNIX seconds.",
		"content":       "The storage's content type, such as images or backup.",
		"protected":     "Whether the host protects it against removal.",
	},
	"OpStarted": {
		"claim":          "A random value that distinguishes callers who compete for the attempt.",
		"intent":         "What the caller asked for.",
		"envelope":       "The writ as it was received. It is unsigned under a standing order, and missing if keyless or withheld.",
		"payload_sha256": "The SHA-256 of the writ's document, or of the intent if keyless. All attempts have the same.",
		"submitted_by":   "The caller that submitted the op.",
		"keyless":        "Marks a benign op without a signature.",
		"standing":       "Set if a program ordered the op under a standing order.",
	},
	"OpLaunching": {
		"node":       "The node to which the call is sent.",
		"credential": "The host's user or token that sends the call.",
		"request":    "The attempt's only call. It may have been sent from this event on.",
		"observed":   "The target as it was right before the call.",
	},
	"OpTaskRunning": {
		"upid":    "The host's task. It is empty if the call was synchronous, or if people settled the op.",
		"adopted": "Whether recovery or people found that the host had accepted the call.",
	},
	"OpSucceeded": {
		"exit_status": "How the host's task ended, such as OK. It is resolved if people settled the op.",
		"residue":     "The volumes that the host couldn't remove.",
	},
	"OpFailed": {
		"kind":     "The kind of failure, for programs, such as precondition or task-failed.",
		"message":  "What went wrong, for people.",
		"log_tail": "The last lines of the task's log.",
		"reason":   "The gate's reason, if the kind is refused.",
	},
	"OpVoided": {
		"reason":    "Why the writ was voided.",
		"voided_by": "Who voided the writ.",
	},
	"OpFenced": {
		"void_at":    "When the node was seen to reject the attempt's token, by its own clock. Without it, the fence is incomplete.",
		"protection": "The write that protects the guest. It is missing if the guest was already protected.",
		"rests_on":   "The op whose fence already protected the guest.",
	},
	"OpFenceReleased": {
		"lifted": "Whether the fence's protection is gone. Otherwise people must remove it.",
		"reason": "What was found, and what people need to do.",
	},
	"target": {
		"guest":  "Set if the target is a guest.",
		"volume": "The id of a volume or backup, as storage:name.",
		"pool":   "Set if the target is a storage pool.",
		"disk":   "The device path of a whole disk.",
	},
	"pool": {
		"kind":         "The kind of pool, such as zfs.",
		"name":         "The pool's name.",
		"volume_group": "The volume group of a thin pool.",
		"members":      "The device paths of its disks.",
		"storages":     "The storages that are defined on it.",
	},
	"intent": {
		"params": "The parameters of the class.",
	},
	"signers": {
		"person": "The signer's name in the policy.",
		"key":    "The key's fingerprint, as OpenSSH shows it.",
	},
	"standing": {
		"order": "The standing order's nonce.",
		"use":   "The op's number under that order, from 1.",
	},
	"facts": {
		"name":             "The guest's name or hostname.",
		"pool":             "The guest's resource pool.",
		"tags":             "The guest's tags.",
		"storages":         "The storages that hold the target's data.",
		"storages_unclear": "Why storages may be incomplete.",
		"guests":           "The VMIDs on a node that is itself the target.",
		"backup":           "The guest's backup, if a rule demands one.",
	},
	"backup": {
		"began":    "When the backup began, in UNIX seconds.",
		"verified": "Whether a backup server has verified it.",
		"volumes":  "The guest's volumes that it can restore.",
	},
	"request": {
		"method": "The HTTP method.",
		"path":   "The path below the root of the host's API.",
		"query":  "The parameters, URL-encoded.",
	},
	"observed": {
		"name":              "The guest's name or hostname.",
		"smbios_uuid":       "The virtual machine's SMBIOS UUID.",
		"vmgenid":           "The virtual machine's generation id.",
		"macs":              "The MAC addresses, in the order of the interfaces.",
		"volumes":           "The guest's own volumes, which a destroy removes.",
		"uid":               "The guest's identity in Proxmox VE 9.3 and later.",
		"rtime":             "When the guest got its uid, in UNIX milliseconds.",
		"digest":            "The host's SHA-1 of the guest's configuration.",
		"digest_before_uid": "The digest of the configuration without uid and rtime.",
		"stray":             "The volumes that have the guest's number, but aren't in its configuration.",
		"writ_id":           "The marker in the guest's description.",
		"lock":              "The lock on the guest's configuration.",
		"status":            "Whether the guest is running, stopped or paused.",
		"protection":        "Whether the guest is protected.",
		"template":          "Whether the guest is a template.",
		"ha_managed":        "Whether HA manages the guest.",
		"ha_state":          "The state that people have requested of HA.",
		"uptime":            "How long the guest has run, in seconds.",
		"pid":               "The process of the running guest.",
		"clones":            "Other guests' volumes that are linked clones of this guest's.",
		"replication":       "The guest's replication jobs.",
		"users":             "Other guests that use this guest's volumes.",
		"not_seen":          "Guests that might use those volumes, but couldn't be read.",
		"stays":             "The volumes that the host can't remove with the guest, and why.",
		"disks":             "How the storages list the target's volumes.",
		"snapshot":          "The snapshot that the op acts on.",
		"archive":           "The backup that is restored.",
		"volume":            "The volume or backup that the op acts on.",
		"pool":              "The storage pool that is wiped.",
		"disk":              "The disk that is wiped.",
		"old":               "The values that a host-call replaces, URL-encoded.",
		"plan":              "The digest of what the op would destroy.",
		"node_time":         "The node's clock in UNIX seconds, if it differed from the service's.",
		"node_online":       "Whether the node was online.",
		"quorate":           "Whether the cluster had a quorum.",
	},
	"disks": {
		"volumes":   "The volumes that the op's node lists.",
		"missing":   "The volumes that no reachable node lists.",
		"not_asked": "Other nodes that may have volumes of these names.",
		"wrong":     "The volumes that aren't where or what they should be.",
	},
	"volumes": {
		"expected_size": "The size in the guest's configuration, in bytes.",
	},
	"snapshot": {
		"name":    "The snapshot's name.",
		"time":    "When it was taken, in UNIX seconds.",
		"state":   "An unfinished action on the snapshot.",
		"current": "Whether it is the parent of the guest's present state.",
	},
	"disk": {
		"path":   "The device path.",
		"serial": "The serial number.",
		"wwn":    "The World Wide Name.",
		"model":  "The disk's model.",
		"used":   "What the disk or one of its partitions is used for.",
		"holds":  "The content of the disk and its partitions.",
	},
	"evidence": {
		"reasons": "The observations, for people.",
	},
	"resolution": {
		"envelope":       "The signed resolution as it was received.",
		"payload_sha256": "The SHA-256 of its document.",
		"signers":        "The signatures that counted.",
		"reason":         "The reason that people signed.",
	},
	"protection": {
		"before": "The digest of the guest's configuration before the write.",
		"after":  "The digest after the write.",
		"line":   "The earlier value of the setting, if there was one.",
	},
	"params": paramDescriptions(),
}
