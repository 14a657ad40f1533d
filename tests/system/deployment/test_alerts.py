"""The Prometheus alerts fire correctly, use exported metrics and have runbooks."""

import re
from collections.abc import Callable, Mapping
from pathlib import Path

import pytest
import yaml

from tests.support.tools import run_tool
from tests.system.deployment.files import ROOT, Document, alerts
from tests.system.deployment.queries import exported_metrics, query_errors

RULE_TESTS = Path(__file__).parent / "alerts.yaml"
MINUTE = 60
HOUR = 3600
STEP = 5
"""Seconds between the times at which a target can be scraped."""
END = HOUR + 10 * MINUTE
TURNS = 'seatwarden_events_total{instance="w1", type="turn.started"}'
DISCONNECTS = 'seatwarden_disconnects_total{instance="w1"}'

Series = Callable[[int], float | None]
"""Returns the value at a time in seconds, or None if the scrape fails."""


def test_alert_rules() -> None:
    run_tool("promtool", "test", "rules", RULE_TESTS)


def test_every_alert_is_tested_firing_and_inactive() -> None:
    text, names = RULE_TESTS.read_text(), {alert["alert"] for alert in alerts()}
    assert set(re.findall(r'alertname="(\w+)"', text)) == names
    assert set(re.findall(r"alertname: (\w+)", text)) == names


def test_every_alert_has_a_description_and_a_runbook() -> None:
    assert all(alert["annotations"]["description"] for alert in alerts())
    page = (ROOT / "deploy/docs/runbooks.md").read_text()
    sections = {title.lower() for title in re.findall(r"^### (\w+)$", page, re.MULTILINE)}
    runbooks = {alert["annotations"]["runbook"] for alert in alerts()}
    assert runbooks == {f"deploy/docs/runbooks.md#{alert['alert'].lower()}" for alert in alerts()}
    assert {runbook.partition("#")[2] for runbook in runbooks} == sections


async def test_alerts_use_exported_metrics() -> None:
    exported = await exported_metrics()
    assert [*query_errors((alert["expr"] for alert in alerts()), exported)] == []


def test_ranges_hold_two_samples_at_the_default_interval() -> None:
    """Two minutes do not while a scrape is in progress, and a rate then has no value."""
    for alert in alerts():
        ranges = re.findall(r"(?:rate|increase|delta)\([^[]+\[(\d+)([smh])\]", alert["expr"])
        for number, unit in ranges:
            seconds = int(number) * {"s": 1, "m": MINUTE, "h": HOUR}[unit]
            assert seconds > 2 * MINUTE, alert["alert"]


class Prometheus:
    """Evaluates an alert on targets that are scraped between evaluations, as real ones are."""

    def __init__(self, folder: Path, scrape_interval: int, evaluation_interval: int) -> None:
        self._folder = folder
        self._scrape_interval = scrape_interval
        self._evaluation_interval = evaluation_interval

    def check(self, name: str, series: Mapping[str, Series], *, fires: bool) -> None:
        """Assert that the alert never fires, or only within five minutes after the first hour."""
        firing = f'ALERTS{{alertname="{name}", alertstate="firing"}}'
        ever = f"count(count_over_time({firing}[2h]))"
        result = [{"labels": "{}", "value": 1}] if fires else []
        case = {
            "interval": f"{STEP}s",
            "input_series": [self._scrape(*each) for each in series.items()],
            "promql_expr_test": [
                {"expr": ever, "eval_time": f"{HOUR}s"},
                {"expr": ever, "eval_time": f"{HOUR + 5 * MINUTE}s", "exp_samples": result},
                {"expr": ever, "eval_time": f"{END}s", "exp_samples": result},
            ],
        }
        rules = [alert for alert in alerts() if alert["alert"] == name]
        self._write("rules.yaml", {"groups": [{"name": name, "rules": rules}]})
        test = {
            "rule_files": ["rules.yaml"],
            "evaluation_interval": f"{self._evaluation_interval}s",
            "tests": [case],
        }
        run_tool("promtool", "test", "rules", self._write("test.yaml", test))

    def _scrape(self, name: str, series: Series) -> Document:
        values = ["_"] * (END // STEP)
        for time in range(STEP, END, self._scrape_interval):
            value = series(time)
            values[time // STEP] = "stale" if value is None else str(int(value))
        return {"series": name, "values": " ".join(values)}

    def _write(self, name: str, document: Document) -> Path:
        file = self._folder / name
        file.write_text(yaml.safe_dump(document))
        return file


@pytest.fixture(params=[(60, 60), (15, 60), (15, 15)], ids=str)
def prometheus(request: pytest.FixtureRequest, tmp_path: Path) -> Prometheus:
    return Prometheus(tmp_path, *request.param)


def room(tables: int, *, lost: int = 0, load: Callable[[int], float] = float) -> dict[str, Series]:
    """Return the counters of a room in which 1% of the players disconnect each minute.

    Args:
        tables: The number of six-max tables at full load.
        lost: The number of players who disconnect at once, just after the first hour.
        load: Returns how many seconds of play at full load have been counted by a time.
    """

    def count_disconnects(time: int) -> float:
        usual = 0.06 * tables * load(time) / MINUTE
        return usual + lost if time > HOUR + STEP else usual

    return {TURNS: lambda time: 0.235 * tables * load(time), DISCONNECTS: count_disconnects}


def restart(time: int) -> float:
    return time if time < HOUR else time - HOUR


def catch_up(time: int) -> float:
    return min(time, HOUR - 5 * MINUTE) if time < HOUR else time


def open_late(time: int) -> float:
    return max(0, time - 20 * MINUTE)


def grow_suddenly(time: int) -> float:
    return time + 2 * max(0, time - HOUR)


def pause(time: int) -> float:
    paused = min(max(0, time - 40 * MINUTE), 15 * MINUTE)
    return time - paused


def double(time: int) -> float:
    return time + max(0, time - 52 * MINUTE)


ROOMS = {
    "outage in a small room": (room(20, lost=100), True),
    "outage of a twentieth of a large room": (room(1000, lost=300), True),
    "outage soon after a worker's restart": (
        room(1000, lost=300, load=lambda time: time % (HOUR - 2 * MINUTE)),
        True,
    ),
    "outage in a new room": (room(1000, lost=300, load=open_late), True),
    "outage soon after a long pause": (room(1000, lost=1000, load=pause), True),
    "outage soon after a tournament's start": (room(1000, lost=1000, load=double), True),
    "a few tables of a small room": (room(10, lost=30), False),
    "large room": (room(10_000), False),
    "new room": (room(10_000, load=open_late), False),
    "worker's restart": (room(10_000, load=restart), False),
    "worker's backlog": (room(10_000, load=catch_up), False),
    "tournament's start": (room(10_000, load=grow_suddenly), False),
}


@pytest.mark.parametrize("name", ROOMS)
def test_disconnect_rate_pages_only_for_an_outage(name: str, prometheus: Prometheus) -> None:
    series, is_outage = ROOMS[name]
    prometheus.check("DisconnectRateHigh", series, fires=is_outage)


@pytest.mark.parametrize("outages", [0, 2])
def test_outage_is_reported_by_a_new_worker_that_finds_it(
    outages: int, prometheus: Prometheus
) -> None:
    """It counts the outage before its first scrape, so the counter never increases."""

    def once_started(value: int) -> Series:
        return lambda time: value if time > HOUR else None

    series = {
        'seatwarden_outages_total{instance="new"}': once_started(outages),
        'process_start_time_seconds{instance="new"}': once_started(HOUR),
    }
    prometheus.check("OutageDetected", series, fires=outages > 0)


def shards(worker: str, live: Series) -> dict[str, Series]:
    """Return the gauges of a worker, in a service with 8 shards."""

    def count_standby(time: int) -> float | None:
        count = live(time)
        return None if count is None else 8 - count

    return {
        f'seatwarden_shards{{instance="{worker}", state="live"}}': live,
        f'seatwarden_shards{{instance="{worker}", state="standby"}}': count_standby,
    }


def test_rolling_restart_leaves_no_shard_unowned(prometheus: Prometheus) -> None:
    """Each worker's scrape falls in its own restart, and misses its time with all shards."""

    def restart_at(start: int) -> Series:
        return lambda time: None if start <= time < start + 10 else 4

    series = shards("w1", restart_at(HOUR)) | shards("w2", restart_at(HOUR + MINUTE))
    prometheus.check("ShardsUnowned", series, fires=False)


def test_unowned_shard_pages(prometheus: Prometheus) -> None:
    series = shards("w1", lambda _: 4) | shards("w2", lambda time: 4 if time < HOUR else 3)
    prometheus.check("ShardsUnowned", series, fires=True)


@pytest.mark.parametrize(("seconds", "fires"), [(60, False), (240, True)])
def test_only_a_clock_that_stays_stopped_pages(
    seconds: int, fires: bool, prometheus: Prometheus
) -> None:
    """After one outage, however long, the ratio is above a half for less than a minute."""
    name = 'seatwarden_clock_stopped_ratio{instance="w1", shard="3"}'
    series = {name: lambda time: float(HOUR <= time < HOUR + seconds)}
    prometheus.check("ShardClockStopped", series, fires=fires)
