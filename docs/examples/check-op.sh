#!/bin/sh
# Checks one op of an export without writ. It needs jq, ssh-keygen, sha256sum, base64 and xxd, and OpenSSL 3 for keys of the format
# raw. Run it in an empty folder:
#
#   EXPORT=../ledger.ndjson NONCE=9c6da855 sh check-op.sh
#
# It stops at the first check that fails, or that it can't make. Its last line is the verdict, and names what you must compare:
#
# * The policy isn't signed, so compare it with the one that you know.
# * In the role, read the holders, the quorum, whether the requester counts, and the rule that grants the target by the op's facts.
#   With off_web, count the signers whose key is no passkey.
# * The keys' limits are not_before, not_after and revoked_at. writ also refuses rsa-sha2-256, which ssh-keygen accepts.
# * A passkey's origin must be one of the key's origins in the policy, by default https:// and its host. crossOrigin must not be true.
# * An unsigned op needs a rule in the policy's section benign for submitted_by, the class and the target. The recycle bin's own
#   ops need none: they belong to the request with the same set_aside.
#
# shellcheck disable=SC2016 # the variables in single quotes are jq's
set -eu

claim='EXPORT and NONCE are set'
remains=
trap 'printf "\nFAILED: could not confirm that %s.\n" "$claim"; exit 1' EXIT
: "$EXPORT" "$NONCE"

# remind adds something to the verdict, once.
remind() {
  case $remains in
    *"$1"*) ;;
    *) remains="${remains:+$remains; }$1" ;;
  esac
}

# holds fails unless a condition is true. $e is the current event, $d the op's document, and $s what was signed last.
holds() {
  jq -en --slurpfile e "$event" --slurpfile d document.json --slurpfile s signed.json \
    --arg nonce "$NONCE" --arg audience "$audience" --arg digest "$digest" \
    "\$e[0] as \$e | \$d[0] as \$d | \$s[0] as \$s | $1" > /dev/null
}

sum() { sha256sum | cut -c 1-64; }
be64() { printf '%016x' "$1" | xxd -r -p; }
field() { be64 "$(wc -c < "$1")"; cat "$1"; }
text() { be64 "${#1}"; printf '%s' "$1"; }
dsse() { printf 'DSSEv1 %d %s %d ' "${#1}" "$1" "$(wc -c < "$2")"; cat "$2"; }

# earlier prints the data of a stream's events of one type, up to the current event.
earlier() {
  jq -c --arg s "$1" --arg t "$2" --argjson p "$position" \
    'select(.stream == $s and .type == $t and .position < $p) | .data | @base64d | fromjson' context.ndjson
}

# The chain binds each event to its place and to all before it. Before each field comes its length, as eight bytes.
check_chain() {
  claim="the chain holds at revision $r"
  test "$revision" = "$r"
  {
    printf 'writ-chain-v1'
    text "$ledger"
    text "op-$NONCE"
    be64 8
    be64 "$r"
    text "$type"
    field "$event"
    field chain
  } | sum > computed
  printf '%s\n' "$recorded_chain" > recorded
  cmp computed recorded

  xxd -r -p computed > chain
  echo "revision $r: the chain holds"
}

# After an accepted rollback, its audience replaces the ledger's id.
find_audience() {
  restored=$(earlier ledger RollbackAccepted | jq -r .audience | tail -n 1)
  audience=$(jq -r .agent "$event")/${restored:-$ledger}
  test -z "$restored" || remind 'the accepted rollback'
}

# load_policy finds the policy that a decision names. $1 is the decision's file.
load_policy() {
  claim="the policy of revision $r is on record"
  earlier policy PolicyLoaded | jq --slurpfile by "$1" 'select(.serial == $by[0].policy_serial)' > policy.json
  test -s policy.json

  jq -r '.policy.people // {} | to_entries[] | .key as $who | .value.keys[]? | "\(.format) \($who) \(.key)"' policy.json > keys
  grep -v '^raw ' keys | cut -d ' ' -f 2- > allowed_signers
  remind 'the policy'
}

# verify_raw and verify_ssh check the file signature over signed.bytes, and add its person to the file signers.
verify_raw() {
  while read -r format who _ key _; do
    test "$format" = raw || continue
    { echo 302a300506032b6570032100 | xxd -r -p; printf '%s' "$key" | base64 -d | tail -c 32; } > key.der # Ed25519 in DER
    if openssl pkeyutl -verify -pubin -keyform DER -inkey key.der -rawin -in signed.bytes -sigfile signature > /dev/null; then
      printf 'Good raw signature for %s\n' "$who"
      printf '%s\n' "$who" >> signers
      return
    fi
  done < keys
  return 1
}

verify_ssh() {
  { echo '-----BEGIN SSH SIGNATURE-----'; base64 < signature; echo '-----END SSH SIGNATURE-----'; } > signature.txt
  who=$(ssh-keygen -Y find-principals -f allowed_signers -s signature.txt)
  ssh-keygen -Y verify -f allowed_signers -I "$who" -n "writ-$kind@v1" -s signature.txt < signed.bytes
  printf '%s\n' "$who" >> signers

  if grep -a -o '{"type":"webauthn.get".*}' signature; then
    remind "each passkey's origin"
  fi
}

# check_envelope verifies envelope.json, and leaves its payload in signed.json. $1 is its kind, and $2 the file of the decision.
check_envelope() {
  load_policy "$2"

  claim="every signature for revision $r is valid, and made with a key of the policy"
  test "$(jq -r .payloadType envelope.json)" = "application/vnd.writ.$1.v1+json"
  jq -r .payload envelope.json | base64 -d > signed.json
  jq -r '.signatures[] | [.sig, .batch] | @tsv' envelope.json > signatures
  : > signers
  while read -r sig batch; do
    kind=$1 payload=signed.json
    if [ -n "$batch" ]; then # it signs a list of digests, which must include this document's
      kind=batch payload=batch.json
      printf '%s' "$batch" | base64 -d > batch.json
      test "$(jq --arg sum "$(sum < signed.json)" 'any(.documents[]; . == $sum)' batch.json)" = true
    fi

    dsse "application/vnd.writ.$kind.v1+json" "$payload" > signed.bytes
    printf '%s' "$sig" | base64 -d > signature
    if [ "$(wc -c < signature)" -eq 64 ]; then verify_raw; else verify_ssh; fi
  done < signatures

  claim="the signers of revision $r have signed, for this ledger"
  jq -e --rawfile valid signers '[.signers[].person] | length > 0 and . - ($valid | split("\n"))[:-1] == []' "$2" > /dev/null
  holds '$s.audience == $audience'

  jq --slurpfile s signed.json '{signed: $s[0], role: .policy.roles[$s[0].role]}' policy.json
  remind "the role's quorum and rules"
  remind "the keys' limits"
}

check_unsigned() {
  claim="the unsigned op of revision $r has a harmless class"
  jq -cj .intent "$event" > document.json
  digest=$(sum < document.json)
  holds '$e.payload_sha256 == $digest and ($d.class | IN(
    "guest-start", "guest-resume", "snapshot-create", "backup-create", "guest-set-aside", "guest-keep", "backup-protect",
    "backup-pin", "backup-unpin"))'

  load_policy "$event"
  remind 'the rule or request that allows this UNSIGNED op'
}

# Under a standing order, the op's own envelope is unsigned. People have signed the standing order.
check_standing() {
  claim="the standing order of revision $r is on record, and has counted this op"
  earlier "standing-$order" StandingUsed | jq -r .document_sha256 | grep -x "$digest" > /dev/null
  earlier "standing-$order" StandingMade | jq -r .envelope | base64 -d > envelope.json
  test -s envelope.json

  check_envelope standing "$event"
  claim="revision $r names the standing order that people have signed"
  holds '$s.nonce == $d.standing_order and $s.nonce == $e.standing.order'

  jq '{ordered: .}' document.json
  remind "the standing order's terms, and any void or freeze of it"
}

check_claim() {
  claim="revision $r claims what its document says, while that is valid"
  find_audience
  jq -r .envelope "$event" | base64 -d > envelope.json
  jq -r .payload envelope.json | base64 -d > document.json
  digest=$(sum < document.json)
  holds '$e.payload_sha256 == $digest and $d.nonce == $nonce and $d.audience == $audience and
    $e.intent == ($d | {class, target, params}) and $e.role == $d.role and $e.at[0:19] < $d.expires_at[0:19]'

  # A signer's clock may be ahead by the policy's clock_skew. That is 30 seconds by default, and five minutes at most.
  # Without TZ=UTC, jq 1.6 adds an hour during daylight saving time.
  early=$(TZ=UTC jq --slurpfile d document.json '[$d[0].not_before, .at] | map(.[0:19] + "Z" | fromdate) | .[0] - .[1]' "$event")
  test "$early" -le 300
  if [ "$early" -gt 0 ]; then
    remind "the policy's clock_skew, because the op began $early seconds early"
  fi

  order=$(jq -r '.standing_order // ""' document.json)
  if [ -n "$order" ]; then check_standing; else check_envelope op "$event"; fi

  if holds '$d.set_aside'; then
    remind "the guest's time in the recycle bin"
  fi
}

# The target, as it was right before the call, must be what the document expects. An unknown expectation fails.
check_launch() {
  jq -r '"\(.request.method) \(.request.path)?\(.request.query // "") to \(.node) as \(.credential)"' "$event"
  remind 'the call'

  claim="the target of revision $r is the one that was ordered"
  holds '$e.observed as $o | $d.target as $t | $o.found and
    if $t.guest then $t.guest == ($o | {type, vmid}) else $t.node == $o.node end and
    ($t.volume | IN(null, $o.volume.id)) and ($t.disk | IN(null, $o.disk.path)) and
    all($t.pool // {} | to_entries[]; .value == $o.pool[.key]) and
    ($t | keys) - ["node", "guest", "volume", "disk", "pool"] == []'
  test "$keyless" = false || return 0

  holds '$e.observed as $o | $d.expect as $x |
    def within($seen): all(to_entries[]; .value == $seen[.key]);
    # On a backup server, notes change the size of a finished backup.
    def volume($seen): (.ctime // 0) == ($seen.ctime // 0) and
      (.size == $seen.size or (.size > 1 and $seen.size > 1 and ($seen.id | test(":backup/(vm|ct)/"))));
    def started: ($o.node_time // ($e.at[0:19] + "Z" | fromdate)) - ($o.uptime // 0);
    def met($key):
      if $key == "digest" then . == $o.digest or ($x.uid == null and $o.uid != null and . == $o.digest_before_uid)
      elif $key == "run" then (.started - started | fabs) <= 90 and (.pid == null or $o.pid == null or .pid == $o.pid)
      elif $key == "snapshot" then within($o.snapshot) and $o.snapshot.name == $d.params.snapshot
      elif $key == "archive" then volume($o.archive) and $o.archive.id == $d.params.archive
      elif $key == "volume" then volume($o.volume)
      elif type == "object" then within($o[$key])
      else . == $o[$key] or (IN([], 0) and $o[$key] == null) end;
    def identity: [.smbios_uuid, .vmgenid, .volumes // []];

    all($x // {} | to_entries[]; .key as $key | .value | met($key)) and
    ($d.target.guest == null or ($x | identity) == ($o | identity))'
}

# If people have settled the outcome, they have signed it.
check_end() {
  jq '{exit_status, kind, effect, message, evidence, residue} | with_entries(select(.value != null))' "$event"
  holds '$e.resolution or $e.kind == "resolved" or $e.exit_status == "resolved"' || return 0

  claim="the resolution of revision $r can be read"
  find_audience
  jq .resolution "$event" > resolution.json
  jq -r .envelope resolution.json | base64 -d > envelope.json
  check_envelope resolution resolution.json

  claim="revision $r records the outcome that people have signed"
  holds '$s.nonce == $nonce and $s.attempt == $e.attempt and $s.effect == ($e.effect // "done")'
}

case $(head -c 2 "$EXPORT" | xxd -p) in
  1f8b) claim='the export is plain text. It is compressed with gzip: unpack it first'; exit 1 ;;
  fffe | feff | 00?? | ??00) claim='the export is plain text. It is in UTF-16: save it as UTF-8'; exit 1 ;;
esac

claim='the export can be read, and begins with its header'
ledger=$(head -n 1 "$EXPORT" | jq -r '.ledger // ""')
test -n "$ledger"

claim='the export can be read, and has exactly one such op'
jq -c --arg s "op-$NONCE" 'select(.stream // "" | startswith($s) or startswith("standing-") or IN("policy", "ledger"))' \
  "$EXPORT" > context.ndjson
NONCE=$(jq -r '.stream | select(startswith("op-"))[3:]' context.ndjson | sort -u)
case $NONCE in '' | *[!0-9a-f]*) exit 1 ;; esac

jq -r --arg s "op-$NONCE" 'select(.stream == $s) | (.data | @base64d | fromjson) as $e |
  [.position, .revision, .type, $e.at, $e.keyless == true, (.metadata | @base64d | fromjson.chain), .data] | @tsv' context.ndjson > events
head -c 32 /dev/zero > chain
: > document.json
: > signed.json
r=0 previous=none audience='' digest='' first_digest=''

while read -r position revision type at is_keyless recorded_chain data <&3; do
  printf '%s  %s  at %s\n' "$r" "$type" "$at"
  event=$r.data.json
  printf '%s' "$data" | base64 -d > "$event"
  check_chain

  claim="revision $r may follow the event before it"
  case $previous/$type in
    none/OpStarted | OpFailed/OpStarted | OpFenceReleased/OpStarted)
      keyless=$is_keyless
      if [ "$keyless" = true ]; then check_unsigned; else check_claim; fi
      ;;
    OpStarted/OpLaunching) check_launch ;;
    OpTaskRunning/OpSucceeded | OpStarted/OpFailed | OpLaunching/OpFailed | OpFenced/OpFailed | OpTaskRunning/OpFailed) check_end ;;
    OpLaunching/OpTaskRunning | OpFenced/OpTaskRunning | OpLaunching/OpFenced | OpFenced/OpFenced | OpFailed/OpFenceReleased) ;;
    none/OpVoided | OpFailed/OpVoided | OpFenceReleased/OpVoided) ;;
    *) exit 1 ;;
  esac

  claim="revision $r is about the op's first document"
  test "${first_digest:=$digest}" = "$digest"
  test "$type" = OpVoided || holds '$e.nonce == $nonce and $e.class == $d.class and $e.target == $d.target'

  previous=$type
  if [ "$type" = OpFailed ] && ! holds '$e.effect == "none"'; then
    previous=spent
  fi
  r=$((r + 1))
done 3< events

remind 'the seals, with check-export'
trap - EXIT
echo "PASSED: op $NONCE. Still to compare: $remains."
