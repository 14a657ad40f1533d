"""Connections and transactions for the archive, on SQLite or PostgreSQL."""

import asyncio
import fcntl
import logging
import os
import re
import sqlite3
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Self

import sqlalchemy as sa
lazy import psycopg
lazy from alembic import command, config

from actors.archive import stories
from actors.archive.schema import REVISION, metadata

TIMEOUT_SECONDS = 10
"""How long to wait for a connection or for the write lock."""
WRITER_ROLE = "archive_writer"
"""The archiver's PostgreSQL role, which deploy/postgresql/archive.sql creates."""
_WRITER_RIGHTS = ("INSERT ON records, stories, players, unreadable", "UPDATE ON state")
_ADVISORY_LOCK = int.from_bytes(b"seatward")
# The size to which SQLite shrinks its write-ahead log. It is twice the size at which SQLite starts
# a checkpoint.
_LOG_BYTES = 8_000_000
_PRIVATE_MODE = 0o600
_MIGRATION_LOCK = threading.Lock()  # Alembic keeps its context in global variables.
_ADVICE = {
    "42501": f"the archiver needs the role {WRITER_ROLE}, and the tables that `seatwarden archive"
    " migrate` creates; that command, `prune` and `erase` need the role archive_owner",
    "55P03": "another writer is busy, or a backup or a long query is reading a table that must be"
    " migrated; try again when that has finished",
}
"""By SQLSTATE: insufficient privilege, and lock not available."""
_NULL_HANDLER = logging.NullHandler()
_PSYCOPG_OPTIONS = ("context", "prepare_threshold")
"""The arguments of a connection that psycopg does not pass on to libpq."""
_SETTING = "--archive, SEATWARDEN_ARCHIVE_URL or its file"
_EXPECTED = "expected a file path or postgresql://user:password@host/database"
_SEVERAL_HOSTS = "postgresql://user:password@/database?host=db-1:5432&host=db-2:5432"
_CONNECTION_STRING = re.compile(r"^[\w\s'\"]+=|password\s*=", re.IGNORECASE)
"""libpq's `keyword=value` form. To name a file such as `room=1.db`, write `./room=1.db`."""
_COMMENT = re.compile(r"(^|\s)#|#(\s|$)")
_NAME_CHARACTERS = r"\w .,+()\[\]&#'!~\x80-\U0010ffff-"
_PLAIN_PATH = re.compile(rf"(?!['~])[{_NAME_CHARACTERS}]*(/[/:=@%\\{_NAME_CHARACTERS}]*)?")
"""A path. Its first part has fewer characters, so that `host:5432` or `~/a.db` is not one."""
_NOT_A_PATH = (
    f"{_EXPECTED}, without quotes, comments or unexpanded variables; for a file with an unusual"
    " name, write sqlite:///NAME"
)


class ArchiveError(Exception):
    """The archive cannot be used. Only the code `archive_unavailable` is worth a retry."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(f"{message} ({code})")
        self.code = code


class Archive:
    """An archive database, which connects on first use. Threads may share it.

    Args:
        url: The path of an SQLite file, or an SQLite or PostgreSQL URL.
        writable: Whether to allow writes. Otherwise the database itself refuses them.

    Attributes:
        name: The path or URL, without secrets.
        path: The SQLite file, or None for PostgreSQL.

    Raises:
        ArchiveError: If the URL is invalid or the driver is not installed.
    """

    def __init__(self, url: str | Path, *, writable: bool = False) -> None:
        if isinstance(url, Path):
            address = sa.URL.create("sqlite", database=str(url))
        else:
            address = _parse_url(url)
        self._is_writable = writable
        self.path: Path | None = None
        if address.drivername == "sqlite":
            self.path = Path(str(address.database)).absolute()
            self.name = str(self.path)
            self.engine = _sqlite_engine(self.path, writable=writable)
        else:
            self.name = address.set(query={}).render_as_string(hide_password=True)
            self.engine = _postgres_engine(address, writable=writable)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.engine.dispose()

    @contextmanager
    def read(self) -> Iterator[sa.Connection]:
        """Provide a transaction that sees one snapshot. Database errors become `ArchiveError`."""
        if self.path:
            begin = "BEGIN"
        else:
            begin = "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY"
        with self.transaction(begin) as connection:
            yield connection

    @contextmanager
    def write(self) -> Iterator[sa.Connection]:
        """Provide a transaction that excludes all other writers. Errors are as for `read`."""
        if self.path:
            statements = ["BEGIN IMMEDIATE"]
        else:
            statements = [
                "SET TRANSACTION ISOLATION LEVEL READ COMMITTED",
                f"SET LOCAL lock_timeout = '{TIMEOUT_SECONDS}s'",
                # This releases the lock of a writer whose host has frozen or disappeared.
                "SET LOCAL idle_in_transaction_session_timeout = '60s'",
                f"SELECT pg_advisory_xact_lock({_ADVISORY_LOCK})",
            ]
        with self._exclusive_transaction(*statements) as connection:
            yield connection

    def checkpoint(self) -> bool:
        """Empty SQLite's write-ahead log, and return whether no reader has prevented that."""
        with self._exclusive_transaction() as connection:
            is_busy = connection.exec_driver_sql("PRAGMA wal_checkpoint(TRUNCATE)").scalar()
        return not is_busy

    @contextmanager
    def _exclusive_transaction(self, *statements: str) -> Iterator[sa.Connection]:
        """On SQLite, lock out other writers until after the checkpoint that a commit can start.

        SQLite releases its own lock before that checkpoint. Before version 3.51.3, a write by
        another connection during a checkpoint can corrupt the database.
        """
        with ExitStack() as lock, self.transaction() as connection:
            if self.path and self._is_writable:
                try:
                    lock.enter_context(_lock_log(self.path))
                except OSError as error:
                    raise self._unavailable(str(error)) from error
            for statement in statements:
                connection.exec_driver_sql(statement)
            yield connection

    def check(self) -> None:
        """Raise `ArchiveError` unless the database holds an archive of this version."""
        if self._revision() != REVISION:
            raise ArchiveError(
                "archive_missing",
                f"there is no archive for this version of seatwarden at {self.name}; check"
                " --archive, or create or upgrade it with `seatwarden archive migrate`",
            )

    def migrate(self) -> None:
        """Create or upgrade the tables in one transaction, or raise `ArchiveError`.

        On PostgreSQL, this needs the database's owner unless the tables are up to date.
        """
        if self._revision() == REVISION:
            return
        settings = config.Config()  # This imports Alembic, which is too slow to do under a lock.
        settings.set_main_option("script_location", "actors.archive:migrations")
        with _MIGRATION_LOCK, self.write() as connection:
            settings.attributes["connection"] = connection
            command.upgrade(settings, "head")
            stories.add_older(connection, stories.read_older(connection))
            # Grant the archiver its write access table by table. The roles get SELECT through
            # PostgreSQL's default privileges, but those cannot differ from table to table.
            if not self.path and connection.scalar(sa.select(sa.func.to_regrole(WRITER_ROLE))):
                for rights in _WRITER_RIGHTS:
                    connection.exec_driver_sql(f"GRANT {rights} TO {WRITER_ROLE}")

    def _revision(self) -> str:
        try:
            if self.path:
                self.path.stat()
        except FileNotFoundError:
            return ""
        except (OSError, ValueError) as error:
            # Do not report the archive as missing: the file may exist in a directory that this user
            # cannot read.
            raise self._unavailable(str(error)) from error
        with self.read() as connection:
            tables = sa.inspect(connection)
            if not tables.has_table("alembic_version"):
                return ""
            # The revision cannot show whose table this is: another application may use "0001" too.
            # It may also have a table such as `players`, and a damaged archive may lack one.
            # An archive of revision 0001 also lacks `stories`.
            missing = [name for name in metadata.tables if not tables.has_table(name)]
            if len(set(missing) - {"stories"}) > 1:
                raise ArchiveError(
                    "archive_version",
                    f"{self.name} has another application's Alembic table (alembic_version); give"
                    " the archive a database of its own",
                )
            revision = str(connection.scalar(sa.text("SELECT version_num FROM alembic_version")))
        if revision > REVISION:
            raise ArchiveError(
                "archive_version",
                f"{self.name} has the unknown schema revision {revision}; upgrade seatwarden, or"
                " give the archive a database of its own",
            )
        return revision

    @contextmanager
    def transaction(self, *statements: str) -> Iterator[sa.Connection]:
        """Provide a connection that has run `statements`. SQLite needs an explicit BEGIN."""
        try:
            with self.engine.begin() as connection:
                # Keep `skipped_records` in the execution options. The usual place is
                # `connection.info`, but that cannot be read once the connection is lost.
                connection.execution_options(skipped_records={})
                for statement in statements:
                    connection.exec_driver_sql(statement)
                yield connection
        except (sa.exc.DBAPIError, sa.exc.TimeoutError) as error:
            original = getattr(error, "orig", error)
            # Keep only the first line, because further lines may quote the data of a row.
            cause = str(original).partition("\n")[0]
            if advice := _ADVICE.get(getattr(original, "sqlstate", "")):
                cause += f"; {advice}"
            raise self._unavailable(cause) from error

    def _unavailable(self, cause: str) -> ArchiveError:
        return ArchiveError("archive_unavailable", f"cannot use the archive {self.name}: {cause}")


def skipped_records(db: sa.Connection) -> dict[int, str]:
    """Return a warning for each record that this transaction has skipped, keyed by its `seq`."""
    skipped: dict[int, str] = db.get_execution_options()["skipped_records"]
    return skipped


def start_thread[T](function: Callable[[], T]) -> asyncio.Future[T]:
    """Call the database in a daemon thread. Cancelling the result abandons the call.

    The thread is not an executor's, because Python waits for those at exit. A frozen database
    server never answers, so the process would never exit.
    """
    future = Future[T]()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(function())
        except BaseException as error:  # noqa: BLE001 - the awaiting task raises it
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return asyncio.wrap_future(future)


def _parse_url(text: str) -> sa.URL:
    if _is_plain_path(text):
        return sa.URL.create("sqlite", database=text)
    problem = None if text.startswith("sqlite:") else _find_url_error(text)
    if _COMMENT.search(text):
        problem = (
            "it has a comment; move that to a line of its own. If a file's name has a space next"
            " to a #, write sqlite:///NAME, with %23 for the #"
        )
    if problem is None:
        with suppress(sa.exc.ArgumentError, ValueError):
            url = sa.make_url(text)
            if url.drivername == "sqlite" and url.database not in {None, "", ":memory:"}:
                return url
            if url.get_backend_name() in {"postgres", "postgresql"}:
                for host in (url.host or "").split(","):
                    # Reject a host such as `db..example` here. The driver would raise a bare
                    # `UnicodeError` for it, and not a database error.
                    host.encode("idna")
                return url
        is_url = re.match(r"\w+://", text)
        problem = f"{_EXPECTED}, with special characters percent-encoded" if is_url else _NOT_A_PATH
    raise ArchiveError("archive_url", f"invalid archive URL in {_SETTING}; {problem}")


def _is_plain_path(text: str) -> bool:
    """Return whether a setting is a path. Anything else must not become the name of a new file."""
    if not text or text != text.strip() or not _PLAIN_PATH.fullmatch(text):
        return False
    # A path may contain `:`, `=` and `#`, but not as a mistyped URL, a connection string or a
    # comment after the value does.
    return not (
        re.search(r":/|:.*@", text) or _COMMENT.search(text) or _CONNECTION_STRING.search(text)
    )


def _find_url_error(text: str) -> str | None:
    """Return a common mistake in a PostgreSQL URL, without quoting any of it."""
    if "://" not in text and _CONNECTION_STRING.search(text):
        return (
            "a connection string with keywords is not supported; write it as"
            " postgresql://user:password@host/database, or as postgresql://?service=NAME"
        )
    if re.search(r"[\s,;]postgres(ql)?://", text):
        return f"it has several URLs; list the servers in one, as in {_SEVERAL_HOSTS}"
    if text.count("@") > 1:  # Part of the password would be logged as the host.
        return "an @ in its user or password must be written as %40"
    if re.match(r"\w+://([^@]*@)?[^/?@]*:\d+,[^@]*$", text):
        return f"it has several hosts with ports; write them as in {_SEVERAL_HOSTS}"
    return None


def _sqlite_engine(path: Path, *, writable: bool) -> sa.Engine:
    def connect() -> sqlite3.Connection:
        mode = "rwc" if writable else "ro"
        uri = f"{path.as_uri()}?mode={mode}"
        if writable:
            # The records have cards and player ids. SQLite gives its side files the same mode.
            with suppress(OSError, ValueError):  # The file exists, or SQLite reports the problem.
                Path(os.path.realpath(path)).touch(_PRIVATE_MODE, exist_ok=False)
        connection = sqlite3.connect(
            uri, timeout=TIMEOUT_SECONDS, uri=True, isolation_level=None, check_same_thread=False
        )
        # Someone who edits the file can leave invalid UTF-8 in a row. Decode it leniently, so that
        # `verify` can still report which row was altered.
        connection.text_factory = lambda data: data.decode(errors="replace")
        try:
            if writable:
                _enable_wal(connection)
                connection.executescript("PRAGMA synchronous = FULL; PRAGMA secure_delete = ON")
                # The write-ahead log grows during a long check or backup. Without this limit, the
                # file would keep that size afterwards.
                connection.execute(f"PRAGMA journal_size_limit = {_LOG_BYTES}").close()
                # The first read creates the log, which `_lock_log` needs.
                connection.execute("PRAGMA schema_version").close()
        except sqlite3.Error:
            connection.close()
            raise
        return connection

    # Readers use no pool. An abandoned read (see `start_thread`) can end after the `Archive` has
    # been closed, and a pool that has been disposed of would never close that read's connection.
    pool = sa.QueuePool if writable else sa.NullPool
    return sa.create_engine("sqlite://", creator=connect, poolclass=pool, hide_parameters=True)


@contextmanager
def _lock_log(archive: Path) -> Iterator[None]:
    """Lock the write-ahead log of an archive that this process has open, or raise `OSError`.

    The archive itself cannot be used: closing it would release SQLite's locks in this process.
    SQLite holds no lock on the log, and gives the log the archive's owner and mode.
    """
    with Path(f"{os.path.realpath(archive)}-wal").open("rb") as log:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            with suppress(BlockingIOError):
                fcntl.flock(log, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            if time.monotonic() > deadline:
                raise TimeoutError("database is locked")
            time.sleep(0.01)
        yield


def _enable_wal(connection: sqlite3.Connection) -> None:
    """Switch to write-ahead logging, which lets readers run alongside the writer.

    SQLite ignores its busy timeout for this change, so retry here while the database is locked.
    """
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            connection.execute("PRAGMA journal_mode = WAL").close()
        except sqlite3.OperationalError as error:
            if error.sqlite_errorcode != sqlite3.SQLITE_BUSY or time.monotonic() > deadline:
                raise
            time.sleep(0.01)
        else:
            return


def _postgres_engine(url: sa.URL, *, writable: bool) -> sa.Engine:
    # When a connection is lost, these libraries raise an error, and then also log each failure to
    # clean up the connection. Without a handler, Python would print those tracebacks to stderr.
    for library in ("psycopg", "sqlalchemy.pool"):
        logging.getLogger(library).addHandler(_NULL_HANDLER)
    defaults = {
        "client_encoding": "utf8",
        "connect_timeout": str(TIMEOUT_SECONDS),
        "keepalives_idle": "10",
        "keepalives_interval": "10",
        "tcp_user_timeout": "30000",
    }
    if writable:
        # Connect only to a server that accepts writes. After a switchover, the old primary still
        # accepts connections, but as a read-only standby.
        defaults["target_session_attrs"] = "read-write"
    try:
        engine = sa.create_engine(
            url.set(drivername="postgresql+psycopg", query={**defaults, **url.query}),
            # Disable prepared statements. Behind PgBouncer they outlive the process that created
            # them, and their names clash with those of the next process.
            connect_args={"prepare_threshold": None},
            pool_pre_ping=True,
            hide_parameters=True,
            execution_options={"postgresql_readonly": not writable},
        )
    except sa.exc.ArgumentError:
        raise ArchiveError("archive_url", f"invalid archive host or port; {_EXPECTED}") from None
    except ImportError:
        raise ArchiveError(
            "archive_driver",
            "PostgreSQL needs an extra: pip install 'path/to/seatwarden[postgres]'",
        ) from None
    if problem := _find_option_error(engine):
        raise ArchiveError("archive_url", f"invalid archive URL in {_SETTING}; {problem}")
    return engine


def _find_option_error(engine: sa.Engine) -> str | None:
    """Return why the driver would refuse an engine's options, without contacting the server.

    libpq checks the options' values only when it starts to connect. So start a connection to a
    path that cannot hold a socket. An error that names that path comes after those checks.
    """
    _, options = engine.dialect.create_connect_args(engine.url)
    options = {name: value for name, value in options.items() if name not in _PSYCOPG_OPTIONS}
    nowhere = {"host": os.devnull, "hostaddr": "", "port": ""}
    # libpq refuses to require GSSAPI on a local socket. The environment or a service file may
    # require it too, so keep only another value from the URL, which still needs checking.
    if options.get("gssencmode", "require") == "require":
        nowhere["gssencmode"] = "disable"
    try:
        psycopg.conninfo.timeout_from_conninfo(options)
        conninfo = psycopg.conninfo.make_conninfo(**options | nowhere)
    except psycopg.ProgrammingError as error:
        return str(error).strip()
    attempt = psycopg.pq.PGconn.connect_start(conninfo.encode())
    message = attempt.get_error_message()
    attempt.finish()
    return None if os.devnull in message else message
