#!/usr/bin/env bash
# Replaces the whole archive with its backup in the folder `backup`, unless that backup is damaged.
# See "Restore" in deploy/docs/upgrades.md.
set -eu
usage="usage: restore.sh compose
       restore.sh kubernetes HOST USER
       restore.sh systemd postgresql HOST USER
       restore.sh systemd sqlite"
dump=backup/archive.dump
owner_url=deploy/secrets/archive_owner

fail() {
    echo "$1" >&2
    exit 1
}

# Call this before stopping the archiver. A tool's own error would not say that it stays stopped.
warn_if_unfinished() {
    trap 'echo "The restore has not finished, and the archiver and the console may be stopped." \
        "Correct the cause, and run this script again." >&2' EXIT
}

require_owner_url() {
    [ -r "$owner_url" ] || fail "Cannot read $owner_url, which the migration needs. Nothing has been changed."
}

check_login() {
    on_server psql --dbname postgres --command "" || fail "Cannot log in to PostgreSQL. Nothing has been changed."
}

# The argument is a command that runs one of PostgreSQL's programs as the administrator.
replace_database() {
    # PostgreSQL cannot drop a database that is in use.
    "$1" psql --dbname postgres --command "SELECT count(pg_terminate_backend(pid))
        FROM pg_stat_activity WHERE datname = 'seatwarden' AND usename IS NOT NULL"
    "$1" pg_restore --dbname postgres --clean --if-exists --create --exit-on-error < "$dump"
}

in_container() {
    docker compose -f deploy/compose.yaml exec -T database "$1" --username postgres "${@:2}"
}

on_server() {
    "$1" --host "$host" --username "$user" "${@:2}"
}

restore_compose() {
    local compose=(docker compose -f deploy/compose.yaml)
    "${compose[@]}" up --detach --wait database
    deploy/postgresql/check-dump.sh "$dump" "${compose[@]}" exec -T database
    warn_if_unfinished
    "${compose[@]}" stop archiver console
    replace_database in_container
    "${compose[@]}" run --rm --no-deps archive-owner archive migrate
    "${compose[@]}" up --detach --no-deps archiver console
}

restore_kubernetes() {
    local host=$1 user=$2
    deploy/postgresql/check-dump.sh "$dump"
    require_owner_url
    check_login
    warn_if_unfinished
    kubectl -n seatwarden scale deployment seatwarden-archiver seatwarden-console --replicas=0
    kubectl -n seatwarden wait pod --for=delete --timeout=2m \
        -l 'app.kubernetes.io/name in (seatwarden-archiver,seatwarden-console)'
    replace_database on_server
    kubectl -n seatwarden exec -i deployment/seatwarden-operator -- \
        env SEATWARDEN_ARCHIVE_URL_FILE=/dev/stdin seatwarden archive migrate < "$owner_url"
    kubectl -n seatwarden scale deployment seatwarden-archiver seatwarden-console --replicas=1
}

# The archiver's machine may have no worker, and then lacks the command `sudo seatwarden`.
migrate_with_systemd() {
    sudo SEATWARDEN_ARCHIVE_URL_FILE=/dev/stdin /opt/seatwarden/bin/seatwarden archive migrate < "$owner_url"
}

restore_systemd_postgresql() {
    local host=$1 user=$2
    local units=(seatwarden-archiver)
    if systemctl is-enabled --quiet seatwarden-console 2> /dev/null; then
        units+=(seatwarden-console)
    fi
    deploy/postgresql/check-dump.sh "$dump"
    require_owner_url
    check_login
    warn_if_unfinished
    sudo systemctl stop "${units[@]}"
    replace_database on_server
    migrate_with_systemd
    sudo systemctl start "${units[@]}"
}

restore_systemd_sqlite() {
    require_owner_url
    warn_if_unfinished
    sudo systemctl stop seatwarden-archiver
    sudo deploy/sqlite/restore.sh backup/archive.backup /var/lib/seatwarden/archive.db
    migrate_with_systemd
    sudo systemctl start seatwarden-archiver
}

cd "$(dirname "$(readlink -f "$0")")/../.."
[ -d deploy/scripts ] || fail "Run this script from a clone of the repository, or through a link to it."
if [[ $# -eq 1 && $1 == compose ]]; then
    restore_compose
elif [[ $# -eq 3 && $1 == kubernetes ]]; then
    restore_kubernetes "$2" "$3"
elif [[ $# -eq 4 && "$1 $2" == "systemd postgresql" ]]; then
    restore_systemd_postgresql "$3" "$4"
elif [[ $# -eq 2 && "$1 $2" == "systemd sqlite" ]]; then
    restore_systemd_sqlite
else
    fail "$usage"
fi
trap - EXIT
echo "The archive is restored. Verify it with \`seatwarden archive verify\`."
