#!/bin/sh
# The service prepare of compose-services.yml. It decides what kind of stack this clone has, and generates the secrets of a
# new stack. It runs in the folder in which the clone and the volumes are mounted.
#
#   manual     set up by hand, with secrets, site and writ.env in the clone
#   guided     for a real host, with generated secrets and writ setup
#   simulated  has no host yet
set -eu
umask 022

fail() {
  printf '%s\n' "$@" >&2
  exit 1
}

# in_use FOLDER succeeds unless the folder is known to have no visible files.
in_use() {
  entries=$(ls "$1") || return 0
  [ -n "$entries" ]
}

# is_file PATH accepts any link, because its target may only exist outside of this container.
is_file() { [ -f "$1" ] || [ -L "$1" ]; }

case ${SIMULATOR:-yes} in
yes) kind=simulated ;;
no) kind=guided ;;
*) fail "SIMULATOR is \"$SIMULATOR\". Set it to no for a real host, or remove it from .env." ;;
esac

# Any trace of an installation rules the simulator out, whatever .env says.
found=
for name in clone/writ.env secrets/.gitignore secrets/*; do
  if is_file "$name" && [ "$name" != secrets/README ]; then found="./${name#clone/}"; fi
done
if [ -L clone/secrets ]; then found=./secrets; fi
if in_use clone/site; then found=./site; fi
for name in eventstore-data writ; do
  if in_use "$name"; then found="the volume $name"; fi
done
if [ -d generated-secrets/guided ]; then
  kind=guided found='the volume generated-secrets'
elif [ -n "$found" ]; then
  kind=manual
elif in_use home-marker || is_file clone/shell.token; then
  fail 'The volume home-marker or the file shell.token shows an installation of the profile home, so no new stack is made.' \
    'To use that installation, set COMPOSE_PROFILES=home in .env.'
elif in_use cluster-marker; then
  fail 'The volume cluster-marker shows an installation of the profile cluster, so no new stack is made.' \
    'Use the clone that has its secrets, with COMPOSE_PROFILES=cluster in .env.'
elif [ $kind = simulated ] && { in_use simulator || in_use simulator-data; }; then
  found='the volumes simulator and simulator-data'
fi

from=generated-secrets/$kind
needed='eventstore-admin-password eventstore.crt eventstore.key ca.crt'
if [ $kind = manual ]; then
  from=secrets needed="$needed writ.crt writ.key proxmox-token-secret proxmox-password"
elif [ -z "$found" ] && [ ! -d $from ]; then
  # The folder gets its name last, so an interrupted run leaves no partial set of secrets.
  rm -rf $from.new
  DAYS=3650 sh clone/docs/examples/compose-secrets.sh $from.new >/dev/null
  rm -f $from.new/ca.key $from.new/node* $from.new/writ.* $from.new/proxmox-*
  sync $from.new/*
  mv $from.new $from
fi

# RENEW=yes replaces the generated certificates, and keeps the password. After an interruption, run it again.
if [ "${RENEW:-no}" = yes ]; then
  if [ $kind = manual ]; then fail 'This stack was set up by hand, so renew its certificates by hand: see docs/containers.md.'; fi
  rm -rf $from.new
  DAYS=3650 sh clone/docs/examples/compose-secrets.sh $from.new >/dev/null
  sync $from.new/*
  mv -f $from.new/ca.crt $from.new/eventstore.crt $from.new/eventstore.key $from
  rm -rf $from.new
  echo 'Renewed the certificates.'
fi

# advice prints what to do about a missing secret. It never suggests removing a volume that may hold real data.
advice() {
  if [ $kind = simulated ]; then
    echo "To start with a new simulator, run docker compose down, and remove these volumes:"
    echo "  docker volume rm ${STACK_PROJECT}_simulator ${STACK_PROJECT}_simulator-data"
  elif [ $kind = guided ]; then
    echo "Restore the volume ${STACK_PROJECT}_generated-secrets."
  elif in_use writ || in_use eventstore-data; then
    echo "If you used writ setup, restore the volume ${STACK_PROJECT}_generated-secrets. Otherwise restore the file."
    echo 'If the installation belongs to another clone, starting this clone may have stopped it. Run docker compose up -d there.'
  else
    echo 'Restore the file, or select the profile of that installation: see docs/containers.md.'
    echo 'If you were only trying writ out, move writ.env and the files in site and secrets away.'
  fi
}

for name in $needed; do
  is_file "$from/$name" || fail "$from/$name is missing." \
    "There is an installation in ${found:-the volume generated-secrets}, so no new secrets are made." "$(advice)"
done

# give NAME TARGET replaces the target atomically, because its container may be running.
give() {
  cat "$from/$1" >"$2.new"
  mv -f "$2.new" "$2"
}

if [ $kind = manual ]; then
  rm -rf eventstore-secrets/* writ-secrets/* # copies from an earlier run on the simulator
  echo 'Using the secrets in ./secrets.'
  exit
fi

# Docker creates ./secrets as root, and an empty folder for each missing file. Files can't stand in for those folders: if they were
# deleted, Docker would create folders again, and fail to restart the containers. The clone's owner must be able to remove it all.
{ cat >secrets/README; } 2>/dev/null <<END || true
This stack keeps its secrets in the volume ${STACK_PROJECT}_generated-secrets, and uses nothing in this folder.
Docker creates an empty folder here for each file that only a stack that is set up by hand has: see docs/containers.md.
To get the certificate for subscribers, run: docker compose cp writ:/run/stack/ca.crt writ-ca.crt
END
chown --reference=clone/. secrets/. || true

mkdir -p eventstore-secrets/ca
give ca.crt eventstore-secrets/ca/ca.crt
give eventstore.crt eventstore-secrets/node.crt
give eventstore.key eventstore-secrets/node.key
give eventstore-admin-password eventstore-secrets/eventstore-admin-password
give ca.crt writ-secrets/ca.crt
give eventstore-admin-password writ-secrets/$kind-password
for name in eventstore-secrets writ-secrets; do
  echo $kind >$name/kind.new
  mv -f $name/kind.new $name/kind
done

case $kind in
guided) echo 'Using the generated secrets for a real host.' ;;
simulated) echo 'No host is set up, so this stack uses a SIMULATED cluster.' ;;
esac
