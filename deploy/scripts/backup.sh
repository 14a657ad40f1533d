#!/usr/bin/env bash
# Writes one backup to the folder `backup`. The previous backup is replaced only by a complete one,
# which has all of its records that have not been pruned. See
# "Back up" in deploy/docs/upgrades.md.
set -euo pipefail
usage="usage: backup.sh archive compose
       backup.sh archive postgresql HOST USER
       backup.sh archive sqlite FILE
       backup.sh settings PATH...
       backup.sh rabbitmq PATH...
Relative paths start at the repository's top folder."

fail() {
    echo "$1" >&2
    exit 1
}

# Gives a file to a folder's owner. If it belonged to root, that user could neither copy a backup
# nor take the lock for a backup of their own.
give_to_owner() {
    local file=$1 folder=$2
    if [ "$(id -u)" -eq 0 ]; then
        chown --reference "$folder" "$file"
    fi
}

# Runs a command that writes the file $new, and then gives that file its final name.
back_up() {
    local name=$1 extension=$2
    shift 2
    if [ ! -d backup ]; then
        mkdir backup
        give_to_owner backup .
    fi

    # Two runs would write to the same file, and the slower one could replace a newer backup.
    exec 9>> "backup/$name.lock"
    give_to_owner "backup/$name.lock" backup
    flock --nonblock 9 || fail "Cannot lock backup/$name.lock. Is the previous backup still running?"

    # A killed run leaves its files behind, and SQLite refuses to overwrite them.
    new=backup/$name.new
    previous=backup/$name.$extension
    rm -f "$new"*
    trap 'rm -f "$new"*' EXIT

    "$@"
    give_to_owner "$new" backup
    sync "$new"
    mv "$new" "$previous"
}

# These two print the number, kind and hash of each record in a backup, in any order.
list_dump() {
    "${@:2}" pg_restore --data-only --table records --file - < "$1" | awk -F '\t' '
        /^COPY / { for (i = split($0, names, /[(,)] */); i > 1; i--) column[names[i]] = i - 1 }
        /^[0-9]+\t/ { print $column["seq"], $column["kind"], substr($column["hash"], 4) }'
}

list_sqlite() {
    sqlite3 -batch -init /dev/null -readonly -separator ' ' "$1" "SELECT seq, kind, hex(hash) FROM records"
}

# Fails if the new backup lacks records of the previous one, as it does after the archive was lost
# and created again. Records are numbered without gaps, each hash covers all earlier records, and a
# prune deletes the oldest records and appends one of its own. The arguments list a backup.
require_previous_records() {
    [ -e "$previous" ] || return 0
    local range
    range=$("$1" "$previous" "${@:2}" | awk '
        NR == 1 || $1 < first { first = $1 }
        $1 > last { last = $1; hash = $3 }
        END { print first, last, hash }') ||
        fail "Cannot read $previous, so it has not been replaced. If it is damaged, move it away."

    "$1" "$new" "${@:2}" | awk -v range="$range" '
        BEGIN { was_empty = !split(range, old) }
        NR == 1 || $1 < first { first = $1 }
        $1 > last { last = $1 }
        $1 == old[2] && $3 "" != old[3] { is_other_chain = 1 }
        $1 > old[2] && $2 == "prune" { was_pruned = 1 }
        END {
            has_start = first <= old[1] || was_pruned
            has_rest = last >= old[2] && NR == last - first + 1
            exit !(was_empty || has_start && has_rest && !is_other_chain)
        }' || fail "The archive lacks records that $previous has, so that backup has not been replaced.
Restore the archive from it. To back up the archive as it is instead, move that file to a safe place."
}

dump_compose() {
    local in_container=(docker compose -f deploy/compose.yaml exec -T database)
    "${in_container[@]}" pg_dump --username postgres --format custom seatwarden < /dev/null > "$new"
    deploy/postgresql/check-dump.sh "$new" "${in_container[@]}"
    require_previous_records list_dump "${in_container[@]}"
}

dump_postgresql() {
    pg_dump --host "$1" --username "$2" --format custom seatwarden > "$new"
    deploy/postgresql/check-dump.sh "$new"
    require_previous_records list_dump
}

# The SELECT fails unless the file is an archive. SQLite's own .backup would start again whenever the
# archiver writes, so it might never finish.
copy_sqlite() {
    sqlite3 -readonly "$1" "SELECT 1 FROM records LIMIT 0; VACUUM INTO '$new'"
    require_previous_records list_sqlite
}

pack() {
    tar -czPf "$new" -- "$@"
}

# The backups contain passwords, and the folder may have been created open to other users.
umask 077

cd "$(dirname "$(readlink -f "$0")")/../.."
[ -d deploy/scripts ] || fail "Run this script from a clone of the repository, or through a link to it."
if [[ $# -eq 2 && "$1 $2" == "archive compose" ]]; then
    back_up archive dump dump_compose
elif [[ $# -eq 4 && "$1 $2" == "archive postgresql" ]]; then
    back_up archive dump dump_postgresql "$3" "$4"
elif [[ $# -eq 3 && "$1 $2" == "archive sqlite" ]]; then
    back_up archive backup copy_sqlite "$3"
elif [[ $# -ge 2 && $1 == settings ]]; then
    back_up settings tar.gz pack deploy/secrets deploy/rabbitmq "${@:2}"
elif [[ $# -ge 2 && $1 == rabbitmq ]]; then
    back_up rabbitmq tar.gz pack "${@:2}"
else
    fail "$usage"
fi
