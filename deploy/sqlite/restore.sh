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

# Runs a command on the backup. -init skips the user's .sqliterc, which could change the output.
on_backup() {
    sqlite3 -batch -init /dev/null -readonly "$backup" "$1"
}

refuse() {
    fail "$backup $1. $archive is unchanged."
}

# Check the file's size first. SQLite would read a missing or empty file as an empty database, and
# would pad a truncated last page.
[ -s "$backup" ] || refuse "is missing or empty"
size=$(on_backup "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size") ||
    refuse "cannot be read"
[ "$(wc -c < "$backup")" -eq "$size" ] || refuse "is incomplete"
[ "$(on_backup "PRAGMA integrity_check")" = ok ] || refuse "is damaged"
on_backup "SELECT 1 FROM records, state LIMIT 0" || refuse "is not an archive"

# Create a missing archive first and, when run as root, give it to the owner of its directory.
# Otherwise it would belong to root, and the archiver could not write to it.
if [ ! -e "$archive" ]; then
    install -m 600 /dev/null "$archive"
    if [ "$(id -u)" -eq 0 ]; then
        chown --reference "$(dirname "$archive")/." "$archive"
    fi
fi

# Use SQLite's .backup instead of copying the file. It writes in one transaction, and the archive's
# old -wal file cannot be replayed over the restored data.
on_backup ".backup '$archive'" ||
    fail "Cannot write to $archive. Stop its programs. If it is damaged, move it and its -wal and -shm files away."
