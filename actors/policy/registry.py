"""Load bundled policies and an operator's policy files."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cache
from importlib import resources
from pathlib import Path
from typing import NamedTuple

from actors.policy import documents, validation
from actors.policy.documents import Document, KeyPath
from statecharts.policies.policy import Policies, Policy

DEFAULT = "adda52"

SUFFIXES = (".yaml", ".yml")


class FileProblem(NamedTuple):
    """An error in a file or folder. If it has no position, `line` is 0 and `key` is empty."""

    file: str
    line: int
    key: str
    reason: str

    def __str__(self) -> str:
        location = f"{self.file}:{self.line}: {self.key}" if self.line else self.file
        return f"{location}: {self.reason}"


class PolicyFile(NamedTuple):
    """A valid policy file. `line` is the line of its `name` key."""

    path: Path
    policy: Policy
    line: int

    def duplicate_name_problem(self, other: PolicyFile) -> FileProblem:
        """Return the error for two files that define the same policy name."""
        name = self.policy.name
        reason = f"{name} is already defined in {other.path}; policy names must be unique"
        return FileProblem(str(self.path), self.line, "name", reason)


class Folder(NamedTuple):
    """The valid policy files in a folder, and the errors in the others."""

    files: tuple[PolicyFile, ...]
    problems: tuple[FileProblem, ...]


class PolicyError(Exception):
    """Policies cannot be loaded. The message has one line per problem."""

    def __init__(self, problems: Sequence[FileProblem]) -> None:
        super().__init__("\n".join(map(str, problems)))
        self.problems = tuple(problems)


@cache  # An upgrade may replace the files while the process is running.
def load_bundled() -> Policies:
    """Return the policies that ship with seatwarden."""
    folder = resources.files("statecharts") / "policies"
    policies = [
        parse(file.read_text("utf-8"), file.name)
        for file in folder.iterdir()
        if file.name.endswith(".yaml")
    ]
    return Policies({policy.name: policy for policy in policies}, DEFAULT)


def load_custom(folder: Path | None) -> Mapping[str, PolicyFile]:
    """Return the policy files in an operator's folder by policy name.

    Raises:
        PolicyError: If the folder or any policy in it is invalid.
    """
    contents = Folder((), ()) if folder is None else read_folder(folder)
    if contents.problems:
        raise PolicyError(contents.problems)
    return {file.policy.name: file for file in contents.files}


def find(
    name_or_path: str, folder: Path | None = None, *, relative_to: Path | None = None
) -> Policies:
    """Return the available policies, with the given one as the default.

    Args:
        name_or_path: A policy name, or a file, which overrides any policy of the same name.
        folder: The operator's policies, which override bundled ones of the same name.
        relative_to: The base for a relative path; by default the working directory.

    Raises:
        PolicyError: If the policy does not exist or any file is invalid.
    """
    return _resolve(name_or_path, load_custom(folder), relative_to)[0]


def load_for_service(name_or_path: str, folder: Path | None = None) -> Policies:
    """Load policies as `find` does, but reject a file whose policy name is used in `folder`."""
    custom = load_custom(folder)
    policies, file = _resolve(name_or_path, custom, None)
    other = custom.get(policies.default.name)
    if file and other and file.path.resolve() != other.path.resolve():
        raise PolicyError([file.duplicate_name_problem(other)])
    return policies


def with_default(policy: Policy, folder: Path | None = None) -> Policies:
    """Return the bundled policies and those in `folder`, adding `policy` as the default."""
    return _add_default(policy, _available(load_custom(folder)))


def parse(text: str, file: str) -> Policy:
    """Parse the text of a policy file, using `file` in error messages.

    Raises:
        PolicyError: If the policy is invalid.
    """
    policy, problems = validation.validate_text(text)
    if policy is None:
        raise PolicyError([FileProblem(file, *problem) for problem in problems])
    return policy


def parse_embedded(document: Document, within: KeyPath, file: str) -> Policy:
    """Parse the policy at the path `within` of a document, using `file` in error messages.

    Raises:
        PolicyError: If the policy is invalid.
    """
    policy, problems = validation.validate_document(document, within)
    if policy is None:
        raise PolicyError([FileProblem(file, *problem) for problem in problems])
    return policy


def read_file(path: Path) -> tuple[PolicyFile | None, tuple[FileProblem, ...]]:
    """Return a policy file, or None and all of its problems."""
    try:
        text = documents.read_text(path, validation.MAX_POLICY_SIZE)
    except documents.UnreadableFileError as error:
        return None, (FileProblem(str(path), 0, "", str(error)),)
    policy, problems = validation.validate_text(text)
    if policy is None:
        return None, tuple(FileProblem(str(path), *problem) for problem in problems)
    line = documents.load(text, validation.MAX_POLICY_SIZE).line_of(("name",))
    return PolicyFile(path, policy, line), ()


def read_folder(folder: Path) -> Folder:
    """Read the YAML files in a folder in name order, skipping hidden files and subfolders."""
    files: dict[str, PolicyFile] = {}
    problems: list[FileProblem] = []
    try:
        paths = sorted(path for path in folder.iterdir() if _is_policy_file(path))
    except (OSError, ValueError) as error:
        reason = f"cannot be read: {documents.describe_os_error(error)}"
        return Folder((), (FileProblem(str(folder), 0, "", reason),))
    for path in paths:
        file, file_problems = read_file(path)
        problems += file_problems
        if file is not None:
            other = files.setdefault(file.policy.name, file)
            if other is not file:
                problems.append(file.duplicate_name_problem(other))
    return Folder(tuple(files.values()), tuple(problems))


def _resolve(
    name_or_path: str, custom: Mapping[str, PolicyFile], relative_to: Path | None
) -> tuple[Policies, PolicyFile | None]:
    """Return the policies and, if the default was given as a path, its file."""
    available = _available(custom)
    if name_or_path in available:
        return Policies(available, name_or_path), None
    file, problems = read_file((relative_to or Path()) / name_or_path)
    if file is not None:
        return _add_default(file.policy, available), file
    if not problems[0].line:  # Not a readable file, so probably a mistyped name.
        names = ", ".join(sorted(available))
        reason = f"no such policy (available: {names}), and the file {problems[0].reason}"
        problems = (FileProblem(name_or_path, 0, "", reason),)
    raise PolicyError(problems)


def _add_default(policy: Policy, available: Mapping[str, Policy]) -> Policies:
    return Policies({**available, policy.name: policy}, policy.name)


def _available(custom: Mapping[str, PolicyFile]) -> Mapping[str, Policy]:
    return {**load_bundled().by_name, **{name: file.policy for name, file in custom.items()}}


def _is_policy_file(path: Path) -> bool:
    return path.suffix in SUFFIXES and not path.name.startswith(".") and not path.is_dir()
