"""Each restore in `deploy/docs/upgrades.md` works as printed, or fails and leaves the data alone.

PostgreSQL is set up, backed up and restored by an administrator who is no superuser, as on a
managed server. The platforms' own programs are stand-ins.
"""

import gzip
import os
import re
import shutil
import sqlite3
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pytest
from typer.testing import Result

from actors.archive.database import Archive
from actors.broker.node import LOCALHOST
from tests.support.audit import archived
from tests.support.cli import invoke
from tests.support.postgres import Postgres
from tests.support.timelines import FOLDED, play
from tests.support.tools import TIMEOUT_SECONDS, require_linux, require_program, run_tool
from tests.system.deployment.broker import generate_passwords
from tests.system.deployment.files import DEPLOY, copy_deploy

GUIDE = (DEPLOY / "docs/installation.md").read_text() + (DEPLOY / "docs/upgrades.md").read_text()
CODE = re.compile(r"^```\n(.*?)^```|`([^`\n]+)`", re.MULTILINE | re.DOTALL)
BLOCKS = [block or span for block, span in CODE.findall(GUIDE)]
COMMANDS = [each for block in BLOCKS for each in re.split(r"\n(?=deploy/scripts/)", block)]
POSTGRESQL_BACKUP = "backup.sh archive postgresql"
POSTGRESQL_RESTORES = {
    "compose": "restore.sh compose",
    "kubernetes": "restore.sh kubernetes",
    "systemd": "restore.sh systemd postgresql",
}
SQLITE_BACKUP = "backup.sh archive sqlite"
SQLITE_RESTORE = "deploy/sqlite/restore.sh .* FILE"
SQLITE_RESTORE_WITH_SYSTEMD = "restore.sh systemd sqlite"
SETTINGS_RESTORE = "tar -xzPf backup/settings"
ADMINISTRATOR = "administrator"
STAND_INS = {
    "docker": f'case "$*" in *" exec -T database "*) shift 6; exec "$@" -U {ADMINISTRATOR};; esac',
    "kubectl": "",
    "sudo": "",
    "systemctl": "",
}
SUDO = f"""for argument; do
    shift
    case $argument in
        /opt/seatwarden/*) argument={sys.prefix}/${{argument#/opt/seatwarden/}};;
        /var/lib/seatwarden/*) argument=data/${{argument#/var/lib/seatwarden/}};;
    esac
    set -- "$@" "$argument"
done
exec env "$@"
"""
"""Runs a command, with the test's own folders in place of the machine's."""
NOBODY = 65534
ROLES = ("archive_owner", "archive_writer", "archive_reader")
DAMAGE: dict[str, Callable[[Path], object]] = {
    "missing": Path.unlink,
    "empty": lambda file: os.truncate(file, 0),
    "half": lambda file: os.truncate(file, file.stat().st_size // 2),
    "text": lambda file: file.write_text("<html>Access denied</html>\n"),
}
ADD_PLAYER = "INSERT INTO players VALUES ('{0}', '{0}', '')"
LIST_PLAYERS = "SELECT player_id FROM players ORDER BY 1"
MIGRATE_TO_NEWER_VERSION = "UPDATE alembic_version SET version_num = '9999'"


@dataclass
class Checkout:
    """A folder in which an operator pastes the guide's commands."""

    folder: Path
    environment: dict[str, str]

    def run(self, script: str) -> int:
        argv = ("/bin/sh", "-c", script)
        return subprocess.call(argv, cwd=self.folder, env=self.environment, timeout=TIMEOUT_SECONDS)

    def paste(self, pattern: str) -> int:
        """Run the only command or block that matches a pattern, and return its status."""
        (command,) = {each for each in COMMANDS if re.search(pattern, each)}
        command = re.sub(r"\bFILE\b", "data/archive.db", command.replace("HOST", LOCALHOST))
        return self.run(re.sub(r"(--username|[\d.]+) postgres\b", rf"\1 {ADMINISTRATOR}", command))

    def install(self, program: str, script: str) -> None:
        file = self.folder / "bin" / program
        file.write_text(f"#!/bin/sh\n{script}\n")
        file.chmod(0o700)


@pytest.fixture
def checkout(tmp_path: Path) -> Checkout:
    require_linux("flock")
    copy_deploy(tmp_path)
    (tmp_path / "bin").mkdir()
    checkout = Checkout(tmp_path, {"PATH": f"{tmp_path}/bin:{os.environ['PATH']}"})
    for program, script in STAND_INS.items():
        checkout.install(program, script)
    return checkout


@pytest.fixture
def systemctl_log(checkout: Checkout) -> Path:
    """Make the checkout an archiver's machine, and provide the file that lists its unit commands.

    The machine has no console. It has no worker either, so it lacks the script `sudo seatwarden`.
    """
    log = checkout.folder / "systemctl.log"
    checkout.install("sudo", SUDO)
    checkout.install("seatwarden", "exit 127")
    checkout.install("systemctl", f'[ "$1" != is-enabled ] && echo "$*" >> {log}')
    return log


def migrate_as_in_upgrade(checkout: Checkout) -> int:
    """Run the `archive migrate` line of the upgrade with systemd, and return its status."""
    (block,) = (each for each in COMMANDS if "pip wheel" in each and "archive migrate" in each)
    (line,) = (each for each in block.splitlines() if "archive migrate" in each)
    return checkout.run(line)


# -- PostgreSQL


@dataclass
class Database:
    """An archive on PostgreSQL, with the player `old` in its backup and `new` since then."""

    server: Postgres
    secrets: Path
    backup: Path

    def url(self, role: str) -> str:
        return (self.secrets / role).read_text().strip()

    def add_player(self, name: str) -> None:
        with psycopg.connect(self.url("archive_writer")) as db:
            # With so much data, half a dump still has the table of contents that starts a restore.
            salt = os.urandom(100_000)
            db.execute("INSERT INTO players VALUES (%s, %s, %s)", (name, name, salt))

    def list_players(self) -> list[str]:
        with psycopg.connect(self.url("archive_reader")) as db:
            return [name for (name,) in db.execute(LIST_PLAYERS)]


@pytest.fixture
def database(checkout: Checkout, postgres: Postgres) -> Iterator[Database]:
    folder = checkout.folder
    with Postgres.running(postgres.programs) as server:
        with psycopg.connect(server.url()) as db:
            db.execute(f"CREATE ROLE {ADMINISTRATOR} LOGIN CREATEROLE CREATEDB PASSWORD 'secret'")
        checkout.environment |= {
            "PATH": f"{folder}/bin:{server.programs}:{os.environ['PATH']}",
            "PGHOST": LOCALHOST,
            "PGPORT": str(server.port),
            "PGPASSWORD": "secret",
        }
        database = Database(server, folder / "deploy/secrets", folder / "backup/archive.dump")
        generate_passwords(database.secrets, "--database", f"{LOCALHOST}:{server.port}")
        assert checkout.paste("psql --host .* --file") == 0
        with Archive(database.url("archive_owner"), writable=True) as archive:
            archive.migrate()
        database.add_player("old")
        assert checkout.paste(POSTGRESQL_BACKUP) == 0
        database.add_player("new")
        yield database


@pytest.mark.parametrize("platform", POSTGRESQL_RESTORES)
@pytest.mark.variants
def test_postgresql_is_replaced_only_by_a_whole_dump_of_an_archive(
    platform: str, checkout: Checkout, database: Database
) -> None:
    def dump(options: str) -> Callable[[Path], int]:
        return lambda file: checkout.run(f"pg_dump -U {ADMINISTRATOR} -Fc {options} > {file}")

    others = {
        "no data": dump("--schema-only seatwarden"),
        "only data": dump("--data-only seatwarden"),
        "one table": dump("--table records seatwarden"),
        "other database": dump("postgres"),
    }
    good = database.backup.read_bytes()
    for name, damage in (DAMAGE | others).items():
        damage(database.backup)
        assert checkout.paste(POSTGRESQL_RESTORES[platform]) != 0, name
        assert database.list_players() == ["new", "old"], name
        database.backup.write_bytes(good)

    assert checkout.paste(POSTGRESQL_RESTORES[platform]) == 0
    database.add_player("later")
    assert database.list_players() == ["later", "old"]


@pytest.mark.parametrize("platform", POSTGRESQL_RESTORES)
@pytest.mark.variants
def test_postgresql_is_restored_despite_another_session(
    platform: str, checkout: Checkout, database: Database
) -> None:
    with closing(psycopg.connect(database.url("archive_reader"))):
        # The administrator may not yet disconnect another role's session.
        assert checkout.paste(POSTGRESQL_RESTORES[platform]) != 0
        assert database.list_players() == ["new", "old"]

        with psycopg.connect(database.server.url()) as db:
            db.execute(f"GRANT pg_signal_backend TO {ADMINISTRATOR}")
        assert checkout.paste(POSTGRESQL_RESTORES[platform]) == 0
    assert database.list_players() == ["old"]


def test_newer_postgresql_archive_is_replaced_on_a_machine_without_a_worker(
    checkout: Checkout, database: Database, systemctl_log: Path
) -> None:
    with psycopg.connect(database.url("archive_owner")) as db:
        db.execute(MIGRATE_TO_NEWER_VERSION)
    assert migrate_as_in_upgrade(checkout) != 0

    assert checkout.paste(POSTGRESQL_RESTORES["systemd"]) == 0
    assert systemctl_log.read_text().splitlines()[-1] == "start seatwarden-archiver"
    assert migrate_as_in_upgrade(checkout) == 0
    assert database.list_players() == ["old"]


def test_console_on_the_archivers_machine_is_stopped_for_the_restore(
    checkout: Checkout, database: Database, systemctl_log: Path
) -> None:
    checkout.install("systemctl", f'[ "$1" = is-enabled ] || echo "$*" >> {systemctl_log}')
    assert checkout.paste(POSTGRESQL_RESTORES["systemd"]) == 0
    units = "seatwarden-archiver seatwarden-console"
    assert systemctl_log.read_text() == f"stop {units}\nstart {units}\n"
    assert database.list_players() == ["old"]


def test_incomplete_command_restores_nothing(checkout: Checkout, database: Database) -> None:
    for arguments in ("", "--help", "compose --help", "kubernetes", "systemd postgresql"):
        assert checkout.run(f"deploy/scripts/restore.sh {arguments}") != 0
    assert database.list_players() == ["new", "old"]


def test_mistake_is_found_before_anything_is_stopped(checkout, database, systemctl_log):
    checkout.install("kubectl", f'echo "$*" >> {systemctl_log}')
    for platform in ("kubernetes", "systemd postgresql"):
        assert checkout.run(f"deploy/scripts/restore.sh {platform} {LOCALHOST} mistyped") != 0
    (database.secrets / "archive_owner").unlink()
    for platform in ("kubernetes", "systemd"):
        assert checkout.paste(POSTGRESQL_RESTORES[platform]) != 0
    assert checkout.paste(SQLITE_RESTORE_WITH_SYSTEMD) != 0
    assert not systemctl_log.exists()
    assert database.list_players() == ["new", "old"]


@pytest.mark.slow
def test_every_partial_dump_is_refused(checkout: Checkout, database: Database) -> None:
    def is_accepted(options: str) -> bool:
        dump = f"pg_dump -U {ADMINISTRATOR} -Fc {options} seatwarden > archive.dump"
        assert checkout.run(dump) == 0
        return checkout.run("deploy/postgresql/check-dump.sh archive.dump") == 0

    with psycopg.connect(database.url("archive_reader")) as db:
        rows = db.execute("SELECT tablename FROM pg_tables WHERE schemaname = 'public'")
        tables = [table for (table,) in rows]
    partial = [
        "--table 'public.*'",
        "--schema public",
        "--section pre-data --section data",
        "--section data --section post-data",
        *(f"--exclude-table {table}" for table in tables),
        *(f"--exclude-table-data {table}" for table in tables),
    ]
    assert is_accepted("")
    assert [options for options in partial if is_accepted(options)] == []


def test_dump_by_a_newer_client_fails_and_keeps_the_backup(
    checkout: Checkout, database: Database
) -> None:
    """Only one version is installed, so the stand-in changes the version in the dump's header."""
    good = database.backup.read_bytes()
    with psycopg.connect(database.server.url()) as db:
        version = str(db.info.parameter_status("server_version")).encode()
    # The server's version comes first, and then the client's.
    before, _, after = good.rpartition(version)
    newer = checkout.folder / "newer.dump"
    newer.write_bytes(before + b"99" + version[2:] + after)
    checkout.install("pg_dump", f"cat {newer}")
    assert checkout.paste(POSTGRESQL_BACKUP) != 0
    assert database.backup.read_bytes() == good


@pytest.mark.parametrize("command", [POSTGRESQL_BACKUP, "backup.sh archive compose"])
def test_new_server_is_not_backed_up_over_the_archive(
    command: str, checkout: Checkout, database: Database
) -> None:
    with psycopg.connect(database.url("archive_owner")) as db:
        db.execute("DROP OWNED BY archive_owner")
    good = database.backup.read_bytes()
    assert checkout.paste(command) != 0
    assert database.backup.read_bytes() == good


# -- SQLite


def query(file: Path, statement: str) -> list[str]:
    with closing(sqlite3.connect(file)) as db, db:
        return [value for (value,) in db.execute(statement)]


@pytest.fixture
def file(checkout: Checkout) -> Path:
    """Provide an archive with the player `old` in its backup, and `new` since then."""
    require_program("sqlite3", "sqlite")
    file = checkout.folder / "data/archive.db"
    file.parent.mkdir()
    with Archive(file, writable=True) as archive:
        archive.migrate()
    query(file, ADD_PLAYER.format("old"))
    assert checkout.paste(SQLITE_BACKUP) == 0
    query(file, ADD_PLAYER.format("new"))
    return file


def replace_with_another_database(file: Path) -> None:
    file.unlink()
    query(file, "CREATE TABLE other (value)")


def erase_last_page(file: Path) -> None:
    size = file.stat().st_size
    os.truncate(file, size - 4096)
    os.truncate(file, size)


SQLITE_DAMAGE = DAMAGE | {
    "nearly complete": lambda file: os.truncate(file, file.stat().st_size - 8),
    "other database": replace_with_another_database,
    "hole": erase_last_page,
}


@pytest.mark.parametrize("damage", SQLITE_DAMAGE)
def test_sqlite_is_not_replaced_by_a_bad_backup(
    damage: str, checkout: Checkout, file: Path
) -> None:
    SQLITE_DAMAGE[damage](checkout.folder / "backup/archive.backup")
    assert checkout.paste(SQLITE_RESTORE) != 0
    assert query(file, LIST_PLAYERS) == ["new", "old"]


@pytest.mark.parametrize("damage", ["empty", "other database"])
def test_sqlite_backup_is_not_replaced_by_a_bad_archive(
    damage: str, checkout: Checkout, file: Path
) -> None:
    SQLITE_DAMAGE[damage](file)
    assert checkout.paste(SQLITE_BACKUP) != 0
    assert query(checkout.folder / "backup/archive.backup", LIST_PLAYERS) == ["old"]


@pytest.mark.parametrize("is_lost", [False, True])
def test_sqlite_is_restored_for_its_owner_despite_an_old_log(
    is_lost: bool, checkout: Checkout, file: Path
) -> None:
    write = f"db = sqlite3.connect('{file}'); db.executescript({ADD_PLAYER.format('logged')!r})"
    run_tool(Path(sys.executable), "-c", f"import os, sqlite3; {write}; os._exit(0)")
    assert file.with_name("archive.db-wal").stat().st_size
    owner = os.geteuid() or NOBODY
    file.chmod(0o600)
    for path in (file.parent, *file.parent.iterdir()):
        shutil.chown(path, owner)
    if is_lost:
        file.unlink()

    assert checkout.paste(SQLITE_RESTORE) == 0
    assert {path.stat().st_uid for path in file.parent.iterdir()} == {owner}
    assert file.stat().st_mode & 0o777 == 0o600
    assert query(file, LIST_PLAYERS) == ["old"]


def test_newer_sqlite_archive_is_replaced_with_systemd(
    checkout: Checkout, file: Path, systemctl_log: Path
) -> None:
    secrets = checkout.folder / "deploy/secrets"
    generate_passwords(secrets)
    instructions = GUIDE.partition("### SQLite with systemd")[2].partition("\n## ")[0]
    for role in re.findall(r"`(archive_\w+)`", instructions):
        (secrets / role).unlink()
        (secrets / role).write_text(f"{file}\n")
    assert migrate_as_in_upgrade(checkout) == 0
    query(file, MIGRATE_TO_NEWER_VERSION)
    assert migrate_as_in_upgrade(checkout) != 0

    assert checkout.paste(SQLITE_RESTORE_WITH_SYSTEMD) == 0
    assert systemctl_log.read_text() == "stop seatwarden-archiver\nstart seatwarden-archiver\n"
    assert migrate_as_in_upgrade(checkout) == 0
    assert query(file, LIST_PLAYERS) == ["old"]


@pytest.mark.parametrize("fault", ["exit 1", "kill -INT $PPID $$", "kill -TERM $PPID"])
@pytest.mark.variants
def test_unfinished_restore_warns_that_the_archiver_is_stopped(fault, checkout, capfd):
    generate_passwords(checkout.folder / "deploy/secrets")
    link = checkout.folder / "bin/restore"
    link.symlink_to(checkout.folder / "deploy/scripts/restore.sh")
    assert checkout.run("restore systemd sqlite") == 0
    assert "stopped" not in capfd.readouterr().err

    checkout.install("sudo", f'[ "$1" = systemctl ] || {fault}')
    assert checkout.run("restore systemd sqlite") != 0
    assert "stopped" in capfd.readouterr().err


# -- Rollbacks


def check_rollback(checkout: Checkout, platform: str, urls: dict[str, str]) -> None:
    """Paste the rollback's lines for a platform, at an archive that a newer release has migrated.

    This release stands in for the older one. If a migration ever changes another table than
    `stories`, it cannot run twice, and the guide needs other steps.
    """

    def run(role: str, command: str) -> Result:
        return invoke(*command.split(), SEATWARDEN_ARCHIVE_URL=urls[role])

    with archived(urls["archive_writer"], play(*FOLDED)) as db:
        assert db.exec_driver_sql("SELECT count(*) FROM stories").scalar()
    assert run("archive_owner", "archive erase --player p9 --reason request --yes").exit_code == 0
    head = run("archive_reader", "archive verify").stdout
    exported = run("archive_reader", "archive export").stdout
    with Archive(urls["archive_owner"], writable=True) as archive, archive.write() as db:
        db.exec_driver_sql("ALTER TABLE stories ADD COLUMN newer INTEGER")
        db.exec_driver_sql(MIGRATE_TO_NEWER_VERSION)
    assert "unknown schema revision" in run("archive_owner", "archive migrate").output

    (block,) = (each for each in BLOCKS if "DROP TABLE stories" in each)
    statements, *commands = block.splitlines()
    (command,) = (each for each in commands if each.startswith(platform))
    command = command.replace("HOST", LOCALHOST).replace(" postgres ", f" {ADMINISTRATOR} ")
    assert checkout.run(f"{statements}\n{command}") == 0

    assert run("archive_owner", "archive migrate").exit_code == 0
    assert run("archive_reader", f"archive verify --full --head {head}").stdout == head
    assert run("archive_reader", "archive export").stdout == exported
    with Archive(urls["archive_writer"], writable=True) as archive, archive.write() as db:
        db.exec_driver_sql("INSERT INTO stories (seq) VALUES (1000000)")


@pytest.mark.parametrize("platform", ["psql", "docker"])
@pytest.mark.variants
def test_postgresql_is_rolled_back_without_a_restore(platform, checkout, database):
    with psycopg.connect(database.url("archive_owner")) as db:
        db.execute("DELETE FROM players")
    check_rollback(checkout, platform, {role: database.url(role) for role in ROLES})


def test_sqlite_is_rolled_back_without_a_restore(checkout, file):
    checkout.install("sudo", SUDO)
    query(file, "DELETE FROM players")
    check_rollback(checkout, "sudo sqlite3", dict.fromkeys(ROLES, str(file)))


# -- The settings


def test_settings_are_replaced_only_by_a_whole_backup(checkout: Checkout) -> None:
    password = checkout.folder / "deploy/secrets/engine"
    password.parent.mkdir()
    password.write_text("old")
    assert checkout.paste("backup.sh settings deploy/kubernetes") == 0
    password.write_text("new")
    backup = checkout.folder / "backup/settings.tar.gz"
    good = backup.read_bytes()
    others = {"compressed text": lambda file: file.write_bytes(gzip.compress(b"Access denied"))}
    for name, damage in (DAMAGE | others).items():
        damage(backup)
        assert checkout.paste(SETTINGS_RESTORE) != 0, name
        assert password.read_text() == "new", name
        backup.write_bytes(good)

    assert checkout.paste(SETTINGS_RESTORE) == 0
    assert password.read_text() == "old"
