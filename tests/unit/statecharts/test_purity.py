"""The `statecharts` package uses no clock, I/O, randomness or concurrency."""

import ast
from pathlib import Path

import pytest

import statecharts

ROOT = Path(statecharts.__file__).parent
FILES = sorted(ROOT.rglob("*.py"))
# Import rules cannot catch builtins, or impure methods of allowed modules such as `datetime.now`.
FORBIDDEN_NAMES = {"open", "print", "input", "exec", "eval", "__import__"}
FORBIDDEN_ATTRIBUTES = {
    "now", "utcnow", "today", "read_text", "write_text", "read_bytes", "write_bytes", "unlink",
    "mkdir", "iterdir", "glob", "urandom", "uuid4", "uuid1",
}  # fmt: skip
FORBIDDEN_MODULES = {
    "asyncio", "time", "random", "os", "io", "sys", "pathlib", "socket", "subprocess", "threading",
    "secrets", "uuid", "logging", "importlib", "tempfile", "shutil", "actors",
}  # fmt: skip


@pytest.mark.parametrize("file", FILES, ids=lambda file: str(file.relative_to(ROOT)))
def test_no_impure_imports_or_calls(file: Path) -> None:
    for node in ast.walk(ast.parse(file.read_text("utf-8"))):
        location = f"{file.name}:{getattr(node, 'lineno', 0)}"
        if isinstance(node, ast.Import):
            roots = {alias.name.partition(".")[0] for alias in node.names}
            assert not roots & FORBIDDEN_MODULES, location
        elif isinstance(node, ast.ImportFrom):
            assert (node.module or "").partition(".")[0] not in FORBIDDEN_MODULES, location
        elif isinstance(node, ast.AsyncFunctionDef | ast.Await):
            pytest.fail(f"{location}: asyncio")
        elif isinstance(node, ast.Call):
            if isinstance(node.func, ast.Name):
                assert node.func.id not in FORBIDDEN_NAMES, location
            elif isinstance(node.func, ast.Attribute):
                assert node.func.attr not in FORBIDDEN_ATTRIBUTES, location
