#!/bin/sh
# Replaces the contents of an SQLite archive with a backup, unless the backup is damaged.
#
#   deploy/sqlite/restore.sh BACKUP ARCHIVE
set -eu
usage="usage: restore.sh BACKUP ARCHIVE"
backup=${1:?$usage}
archive=${2:?$usage}

fail() {
    echo "$1" >&2
    exit 1
}

# The user's .sqliterc could change the output.
on_backup() {
    sqlite3 -batch -init /dev/null -readonly "$backup" "$1"
}

refuse() {
    fail "$backup $1. $archive is unchanged."
}

# SQLite would read a missing or empty file as an empty database, and pad a short last page.
[ -s "$backup" ] || refuse "is missing or empty"
size=$(on_backup "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size") ||
    refuse "cannot be read"
[ "$(wc -c < "$backup")" -eq "$size" ] || refuse "is incomplete"
[ "$(on_backup "PRAGMA integrity_check")" = ok ] || refuse "is damaged"
on_backup "SELECT 1 FROM records, state LIMIT 0" || refuse "is not an archive"

# The archiver could not write to a file that belongs to root.
if [ ! -e "$archive" ]; then
    install -m 600 /dev/null "$archive"
    if [ "$(id -u)" -eq 0 ]; then
        chown --reference "$(dirname "$archive")/." "$archive"
    fi
fi

# Unlike a copy of the file, this is one transaction, and no old -wal file is replayed over it.
on_backup ".backup '$archive'" ||
    fail "Cannot write to $archive. Stop its programs. If it is damaged, move it and its -wal and -shm files away."
