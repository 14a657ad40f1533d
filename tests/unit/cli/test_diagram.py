"""The `seatwarden diagram` command."""

import re
import shutil
from pathlib import Path

import pytest
import yaml
from typer.testing import Result

from actors.cli import diagram
from actors.policy import diagrams, load_bundled
from statecharts.base.states import State
from statecharts.chart import TRANSITIONS
from tests.support.cli import invoke
from tests.support.tools import run_tool


def run(*arguments: str | Path) -> Result:
    return invoke("diagram", *map(str, arguments))


@pytest.fixture
def bundled(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Make the command use copies of the bundled files, and return their directory."""
    svg = Path(shutil.copy(diagrams.BUNDLED_SVG, tmp_path))
    monkeypatch.setattr(diagram, "BUNDLED_SVG", svg)
    monkeypatch.setattr(diagrams, "BUNDLED_SVG", svg)
    table = Path(shutil.copy(diagram.BUNDLED_TABLE, tmp_path))
    monkeypatch.setattr(diagram, "BUNDLED_TABLE", table)
    return tmp_path


def test_selects_the_policy(tmp_path: Path) -> None:
    file = tmp_path / "custom.yaml"
    file.write_text("name: custom\ngrace: [{seconds: 42}]\n")
    assert "adda52" in run().stdout
    assert "42 s" in run("--policy", file).stdout
    assert "new: 42 s" in run("--diff", file, "--format", "dot").stdout
    assert "all-in-protected" in run("--all").stdout


@pytest.mark.extended
def test_diff_title_names_the_file(tmp_path: Path) -> None:
    file = tmp_path / "copy #2: R&D.yaml"
    file.write_text("name: adda52\ngrace: [{seconds: 42}]\n")
    title = f"Changes from adda52 to {file}"
    front_matter = run("--diff", str(file)).stdout.split("---\n")[1]
    assert yaml.safe_load(front_matter)["title"].startswith(title)
    assert title.replace("&", "&amp;") in run("--diff", str(file), "--format", "dot").stdout


def test_all_adds_recovery_paths() -> None:
    assert "(recovery)" not in run("--policy", "relax").stdout
    text = run("--all", "--policy", "relax").stdout
    assert "(recovery)" in text
    assert "all-in-protected" not in text


def test_only_the_unmodified_default_policy_cites_clauses(tmp_path: Path) -> None:
    file = tmp_path / "adda52.yaml"
    file.write_text("name: adda52\ngrace: [{seconds: 42}]\n")
    assert "I.ii.B" in run().stdout
    assert "I.ii.B" not in run("--policy", file).stdout


def test_suffix_selects_the_format(tmp_path: Path) -> None:
    assert run("-o", tmp_path / "seat.scxml").exit_code == 0
    assert (tmp_path / "seat.scxml").read_text().startswith("<scxml")


@pytest.mark.parametrize(
    "arguments",
    ["--format pdf", "-o seat.pdf", "-o /nonexistent/seat.mmd", "--policy unknown",
     "--diff unknown", "--diff relax --format table",
     "--check --policy relax"],
)  # fmt: skip
def test_usage_errors(arguments: str) -> None:
    result = run(*arguments.split())
    assert (result.exit_code, result.stdout) == (2, "")


def test_without_graphviz(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "")
    assert run("--check").exit_code == 0
    assert run("--format", "svg").stdout.startswith("<svg")
    result = run("--format", "svg", "--policy", "relax")
    assert result.exit_code == 1
    assert "install graphviz" in result.stderr


@pytest.mark.parametrize("name", ["seat.svg", "table.md"])
def test_check_detects_edited_and_missing_files(bundled: Path, name: str) -> None:
    file = bundled / name
    file.write_bytes(file.read_bytes().replace(b"fold", b"call"))
    edited = run("--check")
    file.unlink()
    for result in (edited, run("--check")):
        assert result.exit_code == 1
        assert name in result.stderr


def test_checksum_covers_the_source() -> None:
    assert not diagrams.is_rendering_of(diagrams.BUNDLED_SVG, "digraph {}")


@pytest.mark.slow
class TestWithGraphviz:
    @pytest.fixture(autouse=True)
    def require_graphviz(self) -> None:
        run_tool("dot", "-V")

    def test_write_restores_the_files(self, bundled: Path) -> None:
        for file in bundled.iterdir():
            file.unlink()
        assert run("--write").exit_code == run("--check").exit_code == 0

    @pytest.mark.parametrize("name", load_bundled().by_name)
    def test_bundled_policies_render(self, name: str) -> None:
        for option in ("--policy", "--diff"):
            assert name in run(option, name, "--format", "svg").stdout.replace("&#45;", "-")

    def test_svg_identifies_states_and_transitions(self) -> None:
        svg = run("--all", "--format", "svg").stdout
        ids = " ".join(re.findall(r'data-transitions="(.*?)"', svg)).split()
        assert set(ids) == {transition.id for transition in TRANSITIONS if transition.target}
        assert set(re.findall(r'data-state="(.*?)"', svg)) == set(State)

    def test_png(self) -> None:
        assert run("--format", "png").stdout_bytes.startswith(b"\x89PNG")

    def test_failure_is_reported(self) -> None:
        with pytest.raises(diagrams.GraphvizError, match="syntax error"):
            diagrams.render_svg("digraph {")
