"""The command `seatwarden demo`."""

from __future__ import annotations

from importlib.util import find_spec
from pathlib import Path
from typing import Annotated

import typer
from rich.console import Console

from actors.broker.transport import ConnectionLost, TransportError
from actors.cli.common import FAILED, stop


def demo(
    *,
    seed: Annotated[int, typer.Option(help="The same seed gives the same events.")] = 7,
    speed: Annotated[
        float | None,
        typer.Option(
            min=0.1, max=10_000, help="Times as fast as life; left out, it takes half a minute."
        ),
    ] = None,
    tables: Annotated[int | None, typer.Option(min=1, max=500, help="Tables at once.")] = None,
    amqp: Annotated[
        str | None,
        typer.Option(help="Play on this broker, where `seatwarden run` runs, in real time."),
    ] = None,
    hands: Annotated[
        list[Path] | None, typer.Option(help="Play the hands of this PHH file; may be repeated.")
    ] = None,
    every_turn: Annotated[
        bool,
        typer.Option(
            "--every-turn", help="Play each turn of each hand by itself, as the record has it."
        ),
    ] = False,
    record: Annotated[
        typer.FileBinaryWrite | None,
        typer.Option(lazy=False, help="Write the events here, for `seatwarden simulate`."),
    ] = None,
) -> None:
    """Play real hands with made-up disconnections, and show what is decided by which rule.

    Without --amqp nothing else is needed.  Exit status 1: something was decided otherwise than
    `seatwarden simulate` decides it.
    """
    if find_spec("pokerkit") is None:
        stop("the demo needs PokerKit: pip install '.[demo]'")
    if amqp and speed:
        stop("--speed is not for --amqp: a broker's time is real")
    if every_turn and tables:
        stop("--tables is not for --every-turn: each turn has a table of its own")
    from actors.demo.records import RecordError  # noqa: PLC0415 - needs PokerKit
    from actors.demo.runner import DemoOptions, run  # noqa: PLC0415 - needs PokerKit

    options = DemoOptions(seed, speed, tables, amqp, hands or (), every_turn, record)
    try:
        if not run(options, Console(highlight=False)):
            raise typer.Exit(FAILED)
    except RecordError as error:
        stop(str(error))
    except ConnectionLost as error:
        stop(f"the broker is gone, and with it the queue of decisions: {error}", FAILED)
    except TransportError as error:
        stop(str(error), FAILED)
