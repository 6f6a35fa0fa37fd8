# Who may order what, here: @audience@
#
# Anything not listed is denied. After a change run writ policy check, then send the service
# SIGHUP. Every policy in force is recorded. docs/policy.md has complete examples for two people
# and for a company.

version: 1

# People and their keys (writ keygen, or ssh-keygen -t ed25519 or -t ed25519-sk). A key belongs to
# one person. Keep unused keys, with revoked_at. People who request what others approve must be
# listed, too.
people: {} # remove {} when you add people
#  alice:
#    keys:
#      - key: ssh-ed25519 AAAA… alice@laptop
#        format: ssh
#  bob:
#    keys:
#      - key: ssh-ed25519 AAAA… bob@laptop
#        format: ssh
#  carol:
#    keys:
#      - key: ssh-ed25519 AAAA… carol@laptop
#        format: ssh
#      # A passkey signs on a web page, and a manipulated page could show another operation than
#      # it signs. off_web: 1 in a role requires one signature with another kind of key.
#      - key: sk-ecdsa-sha2-nistp256@openssh.com AAAA… carol@phone
#        format: webauthn
#        origins: ["https://approve.example.org"]

# What people may order together: quorum of the holders must sign. The requester's signature only
# counts with requester_counts: true. For one person: holders: [alice], quorum: 1,
# requester_counts: true. For two signatures, enrol the second person (writ people add-key). Then,
# in every role, add them to holders and raise quorum to 2.
roles: {} # remove {} when you add roles
#  operator:
#    holders: [alice, bob, carol]
#    quorum: 2
#    requester_counts: false
#    max_lifetime: 24h
#    allow:
#      - classes: [guest-destroy]
#        on: {vmids: [100-199]}
#        # only: {tags: [disposable]}
#  # Settles operations with an unknown outcome (writ recovery) on every target. Such a decision can
#  # let a writ run once more.
#  resolver:
#    holders: [alice, bob, carol]
#    quorum: 2
#    requester_counts: false
#    max_lifetime: 1h
#    resolve: true

# What passes the gateway without approval. Without this section, every stop needs one.
#without_approval:
#  - classes: [guest-stop, guest-shutdown, guest-reboot, guest-reset]
#    on: {vmids: [100-199]}

# Tokens (writ token) whose callers may run harmless operations without a signature: the benign
# classes in docs/classes.md.
#benign:
#  - callers: [ci]
#    classes: [snapshot-create, backup-create]
#    on: {vmids: [100-199]}
