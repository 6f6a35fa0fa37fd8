# Checks one op of an export without writ. It needs jq, ssh-keygen, sha256sum, base64 and xxd. Run it in an empty folder:
#
#   EXPORT=../ledger.ndjson NONCE=9c6da855 sh check-op.sh
#
# It stops at the first check that fails. The comments say what you have to compare yourself.
set -eu

# 1. Take the op's events out of the export, with the exact bytes of each.
LEDGER=$(head -n 1 "$EXPORT" | jq -r .ledger)
NONCE=$(jq -r --arg s "op-$NONCE" '.stream // "" | select(startswith($s))[3:]' "$EXPORT" | sort -u)
test "$(echo "$NONCE" | wc -w)" -eq 1
jq -c --arg s "op-$NONCE" 'select(.stream == $s)' "$EXPORT" > op.ndjson
while read -r line; do
  r=$(printf '%s' "$line" | jq -r .revision)
  printf '%s' "$line" | jq -r .data | base64 -d > "$r.data.json"
  printf '%s' "$line" | jq -r .metadata | base64 -d > "$r.meta.json"
done < op.ndjson
jq -r '"\(.revision)  \(.type)  at \(.data | @base64d | fromjson.at)"' op.ndjson

# 2. The document that was signed. Its digest must be the one on record, and it must say what was claimed, for this ledger. After
# an accepted rollback the ledger has a new audience: the stream ledger names it.
jq -r .envelope 0.data.json | base64 -d > envelope.json
jq -r .payload envelope.json | base64 -d > document.json
test "$(sha256sum < document.json | cut -c 1-64)" = "$(jq -r .payload_sha256 0.data.json)"
test "$(jq -r .nonce document.json)" = "$NONCE"
test "$(jq -r .audience document.json)" = "$(jq -r .agent 0.data.json)/$LEDGER"
jq -e --slurpfile d document.json '
  .intent.class == $d[0].class and .intent.target == $d[0].target and .intent.params == $d[0].params' 0.data.json
jq . document.json

# 3. Its validity at the time of the claim (whole seconds are enough).
jq -e --slurpfile d document.json '
  .at[0:19] >= $d[0].not_before[0:19] and .at[0:19] < $d[0].expires_at[0:19]' 0.data.json

# 4. The policy that decided, and who may sign under it. Its serial is its revision plus one.
SERIAL=$(jq .policy_serial 0.data.json)
jq -c --argjson r "$((SERIAL - 1))" 'select(.stream == "policy" and .revision == $r)' "$EXPORT" |
  jq -r .data | base64 -d > policy.json
test "$(jq .serial policy.json)" = "$SERIAL"
jq --arg role "$(jq -r .role document.json)" '.policy.roles[$role]' policy.json
jq -r '.policy.people | to_entries[] | .key as $who | .value.keys[] | select(.format != "raw") | "\($who) \(.key)"' \
  policy.json > allowed_signers

# Read the role: its holders, the quorum of distinct people, whether the requester counts, and the rule of allow that grants the
# target by the facts in 0.data.json. ssh-keygen doesn't check each key's not_before, not_after and revoked_at. Compare the whole
# policy with the one that you know, because it isn't signed.

# 5. The signatures. What was signed is the DSSE encoding of the document.
TYPE=application/vnd.writ.op.v1+json
test "$(jq -r .payloadType envelope.json)" = "$TYPE"
{ printf 'DSSEv1 %d %s %d ' "${#TYPE}" "$TYPE" "$(wc -c < document.json)"; cat document.json; } > signed.bytes
: > signers
i=0
while [ "$i" -lt "$(jq '.signatures | length' envelope.json)" ]; do
  {
    echo '-----BEGIN SSH SIGNATURE-----'
    jq -r ".signatures[$i].sig" envelope.json | fold -w 70
    echo '-----END SSH SIGNATURE-----'
  } > "$i.sig"
  bytes=signed.bytes namespace=writ-op@v1
  if jq -e ".signatures[$i].batch" envelope.json > batch.txt; then
    # Signed together with others: the signature is over a list of digests, which must hold this document's.
    jq -r . batch.txt | base64 -d > batch.json
    jq -e --arg sum "$(sha256sum < document.json | cut -c 1-64)" '.documents | index($sum) != null' batch.json
    list=application/vnd.writ.batch.v1+json
    { printf 'DSSEv1 %d %s %d ' "${#list}" "$list" "$(wc -c < batch.json)"; cat batch.json; } > batch.bytes
    bytes=batch.bytes namespace=writ-batch@v1
  fi
  who=$(ssh-keygen -Y find-principals -f allowed_signers -s "$i.sig")
  ssh-keygen -Y verify -f allowed_signers -I "$who" -n "$namespace" -s "$i.sig" < "$bytes"
  echo "$who" >> signers
  i=$((i + 1))
done
jq -r '.signers[].person' 0.data.json | sort > recorded_signers
sort -u signers | comm -13 - recorded_signers > not_signed
test ! -s not_signed

# This works for Ed25519, RSA, ECDSA and FIDO keys. For RSA keys, ssh-keygen also accepts rsa-sha2-256, which writ refuses. For keys of
# format raw (plain Ed25519) use openssl pkeyutl -verify -rawin over $bytes instead.

# For a passkey (format webauthn), ssh-keygen doesn't check the page, which the browser names inside the signature. Its origin
# must be one of the key's origins in the policy (if there are none, https:// followed by the passkey's host), and crossOrigin
# must not be true:
#   jq -r '.signatures[0].sig' envelope.json | base64 -d | grep -a -o '{"type":"webauthn.get".*}'

# If the role has off_web, count the signers whose key has another format.

# 6. The announcement. It shows the call that was sent. The target, as it was right before, must be what the signers expected.
jq -r '"\(.request.method) \(.request.path)?\(.request.query // "") to \(.node) as \(.credential)"' 1.data.json
jq -e --slurpfile d document.json '
  .observed.smbios_uuid == $d[0].expect.smbios_uuid and
  (.observed.vmgenid // "") == ($d[0].expect.vmgenid // "") and
  (.observed.volumes // [] | sort) == ($d[0].expect.volumes // [] | sort) and
  .observed.vmid == $d[0].target.guest.vmid' 1.data.json

# This is for a virtual machine. For a container, compare hostname, MACs, volumes, and the digest or writ_id. For other classes,
# also compare snapshot, archive, volume, pool or disk. Each has the same name in expect and in observed.

# An unsigned op (keyless) has no envelope, so skip steps 2, 3 and 5. Its digest is that of the intent (jq -cj .intent 0.data.json
# | sha256sum). In step 4, the section benign of the policy must name submitted_by, the class and the target.

# 7. The chain, over every event of the op. Before each field comes its length, as eight bytes.
be64() { printf '%016x' "$1" | xxd -r -p; }
field() { be64 "$(wc -c < "$1")"; cat "$1"; }
printf '%s' "$LEDGER" > f.ledger
printf '%s' "op-$NONCE" > f.stream
head -c 32 /dev/zero > f.chain
r=0
while [ -e "$r.data.json" ]; do
  be64 "$r" > f.revision
  jq -rj --argjson r "$r" 'select(.revision == $r).type' op.ndjson > f.type
  {
    printf 'writ-chain-v1'
    for f in f.ledger f.stream f.revision f.type "$r.data.json" f.chain; do field "$f"; done
  } | sha256sum | cut -c 1-64 > computed
  jq -r .chain "$r.meta.json" > recorded
  cmp computed recorded
  echo "revision $r: the chain holds"
  xxd -r -p computed > f.chain
  r=$((r + 1))
done
test "$r" -eq "$(wc -l < op.ndjson)"

# 8. How it ended, and by which evidence.
jq '{exit_status, kind, effect, message, evidence, residue} | with_entries(select(.value != null))' "$((r - 1)).data.json"
