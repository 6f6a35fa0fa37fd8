# Configuration of writ. An environment variable overrides each key: WRIT_ and the key in
# capitals, with _ for each dot (WRIT_HOST_PROXMOX_URL for host.proxmox.url). Lists and maps are
# written there as in YAML, on one line. Paths are relative to this file. All keys are in
# docs/configuration.md; packages install it in /usr/share/doc/writ.

# This agent's name. With the ledger's id it forms the audience that every signed file
# must name: @audience@
agent: @agent@

# Identifies this process in the record. Default: the machine's name.
# instance: writ-1

store:
@store@
  # Read models. They can be rebuilt from the ledger. Default: ledger-views
  # views: ledger-views
  # Records the end of the ledger, to detect old copies. Keep it on another disk, and never
  # restore it with the ledger. Default: ledger-highwater
  # high_water: /srv/other-disk/writ/ledger-highwater
  # The folder for writ store backup. Default: ledger-backups
  # backups: /srv/other-disk/writ/backups

policy:
  # Who may order what. SIGHUP reloads it.
  path: policy.yaml

# The address of the HTTP interface. Without tokens it must be a loopback address.
listen: @listen@

# serve:
#   # The web page's address for people, in links and for passkeys: https, or http://localhost
#   # on this machine. web: false turns the page off.
#   url: https://writ.example.org
#   # EventStoreDB clients can read and follow the ledger here. They see complete writs,
#   # including those that can still be submitted.
#   events_listen: 127.0.0.1:2113
#   events_user: subscriber
#   events_password_file: events-password
#   events_tls:
#     cert_file: writ.crt
#     key_file: writ.key
#   # Terraform, Ansible and other tools use this address in place of Proxmox VE, and what
#   # they destroy needs approval. Other than a loopback address it needs a certificate:
#   # proxmox_tls, or that of the HTTP interface.
#   proxmox_listen: 127.0.0.1:8006
#   proxmox_clients_file: gateway-clients.yaml

# HTTPS, for other than loopback addresses:
# tls:
#   cert_file: writ.crt
#   key_file: writ.key

# Callers. Without any of the following keys, everyone who reaches the address may do
# everything, so it must be a loopback address. writ token create keeps the SHA-256 of tokens in
# this file:
# tokens_file: @state@tokens.yaml
# Scopes are submit (submit writs), read (see operations, follow the ledger), resolve (submit
# signed resolutions), void (void writs, without a signature), request (ask for operations that
# people then approve) and backup (copy the ledger).
# Tokens can also be listed here:
# tokens:
#   - name: controller
#     sha256: 0000000000000000000000000000000000000000000000000000000000000000
#     scopes: [submit, read]
# Instead of a token, callers can use a TLS certificate with exactly this subject:
# clients:
#   ca_file: clients-ca.pem
#   required: false    # true rejects connections without a certificate, even with a token
#   certificates:
#     - name: terraform
#       subject: CN=terraform,O=Lab
#       scopes: [submit, read]
#       owner: alice     # the person for whom it acts; tokens can have one, too

host:
  proxmox:
    # The API of one node, not a load balancer.
    url: @url@
    # The address of each node in the cluster. Without its own, a node can't confirm that a lost
    # request is void. writ setup fills them in.
    @nodes@
    # The API token for reading the host, user@realm!name, and a file with only its secret, or
    # WRIT_HOST_PROXMOX_TOKEN_SECRET. writ doctor prints the commands that create this token and
    # everything below.
    token_id: @reader@
    token_secret_file: @reader_secret@
@launcher@
    # The beginning of the names of writ's roles on the host. Ledgers on the same cluster need
    # different ones.
    role_prefix: @roles@
    # The role of attempts' tokens for destroying guests, with only VM.Allocate. Other classes use
    # roles with this name and their one privilege, such as @roles@Attempt-VM.PowerMgmt.
    # attempt_lease is the lifetime of the tokens.
    # attempt_role: @roles@Attempt
    # attempt_lease: 1m
    # If a request is lost in a crash, writ protects its guest (protection=1) in case it arrives
    # late. writ removes the protection this long after the node has rejected the request's token;
    # then the same writ can run again. 0 leaves the protection in place.
    # lift_fence_after: 5m
    # Users and API tokens that may destroy guests, disks and backups without writ. That stays on
    # record, but raises no alarm.
    # no_alarm_for: [ci@pve!runner]
    # A file with only the password of root@pam, the only user who may wipe a disk, or
    # WRIT_HOST_PROXMOX_WIPE_PASSWORD. Everyone who can read it controls the cluster. Without it,
    # writ doesn't wipe disks.
    # wipe_password_file: @secrets@proxmox-root-password
    # The nodes' certificates. writ setup and writ trust set trust_file, which follows renewals.
    # Without it, unless the system trusts them, give one of these two.
    # ca_file: pve-root-ca.pem
    @certificate@
    # timeouts:
    #   poll: 45s      # of each read
    #   launch: 2m     # of each change

# What no operation may destroy: the guests that writ runs in, and the storages of its ledger.
# self:
#   guests: [qemu/100]
#   storages: [local-zfs]

# limits:
#   queue: 1024     # operations in flight; more are rejected
#   parallel: 64    # operations that act on the host concurrently
#   requests_per_second: 100  # per authenticated caller; more get 429
#   open_requests: 10000 # each counts for at least an hour
#   open_requests_per_caller: 100
#   waiting_requests_per_caller: 1000 # for a later day (writ request --in)
#   subscribers: 64      # concurrent followers of the ledger
#   disk_reserve: 64MiB  # for the last events of operations; with less, none starts
#   clock_skew: 30s      # to the host's clock; with more, nothing is launched

# log:
#   level: info     # debug, info, warn, error
#   format: text    # text, json

# Traces show where the time of an operation goes. They need an OpenTelemetry collector.
# tracing:
#   endpoint: http://127.0.0.1:4318  # OTLP over HTTP
#   sample: 1       # the fraction of operations that are traced
#   headers_file: @secrets@collector-headers  # such as Authorization: Bearer …, one per line
#   ca_file: collector-ca.pem  # unless the system trusts its certificate

# Notifications about requests that wait for approval, operations that have run, failed or need
# manual resolution, and alarms. Addresses and secrets are in files. To try it: writ notify test
# notify:
#   - name: team
#     type: ntfy              # webhook, slack, ntfy, mail
#     url_file: @secrets@ntfy-address  # holds https://ntfy.example.org/writ-alerts
#     people: [alice, bob]    # the readers; they only hear of requests that one of them can approve
#     of: [request.waiting, request.expired, op.failed, op.unresolved, alarm]
