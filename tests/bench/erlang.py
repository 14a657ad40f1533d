"""The same chart in Erlang: a process for each seat, whose transitions are clauses.

Guards and effects stay in Python: each event names the line that applies to it, and a seat knows no
more than its ids.  So it is a floor for whoever would write the service in Erlang, which is there
where RabbitMQ is.
"""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from statecharts import machine as kernel
from statecharts.chart import TABLE
from statecharts.model.seat import Seat
from statecharts.model.transitions import Line
from tests.bench.machines import Recorded, target_of
from tests.bench.tables import Table, table

COPIES, ROUNDS = 50, 5
"""Of each seat there are so many, as an event costs less than what can be timed."""
PROGRAM = """#!/usr/bin/env escript
%%! +S 1:1
-module(seats).
-mode(compile).
-behaviour(gen_statem).
-export([main/1, init/1, callback_mode/0, handle_event/4]).

main([File, Copies, Rounds]) ->
    {ok, Steps} = file:consult(File),
    Seats = [{Seat, Copy} || Seat <- lists:usort([Seat || {Seat, _} <- Steps]),
                             Copy <- lists:seq(1, list_to_integer(Copies))],
    [round(Steps, Seats) || _ <- lists:seq(1, list_to_integer(Rounds))].

round(Steps, Seats) ->
    Started = [{Seat, start(Id)} || {Seat, _} = Id <- Seats],
    Pids = maps:groups_from_list(fun({Seat, _}) -> Seat end, fun({_, Pid}) -> Pid end, Started),
    statistics(runtime),
    [gen_statem:cast(Pid, Line) || {Seat, Line} <- Steps, Pid <- map_get(Seat, Pids)],
    [gen_statem:call(Pid, wait) || {_, Pid} <- Started],
    {_, Ms} = statistics(runtime),
    Awake = bytes(Started),
    [gen_statem:call(Pid, rest) || {_, Pid} <- Started],
    timer:sleep(100),
    io:format("~p ~p ~p~n", [Ms, Awake, bytes(Started)]),
    [gen_statem:stop(Pid) || {_, Pid} <- Started].

start(Id) ->
    {ok, Pid} = gen_statem:start(?MODULE, Id, []),
    Pid.

bytes(Started) ->
    lists:sum([element(2, process_info(Pid, memory)) || {_, Pid} <- Started]) div length(Started).

callback_mode() -> handle_event_function.
init(Id) -> {ok, idle, Id}.
handle_event({call, From}, wait, _, _) -> {keep_state_and_data, {reply, From, ok}};
handle_event({call, From}, rest, _, _) -> {keep_state_and_data, [{reply, From, ok}, hibernate]};
"""


def measure(steps: Iterable[Recorded]) -> Iterator[Table]:
    """Take the steps in Erlang; yields nothing where there is none."""
    if shutil.which("escript") is None:
        return
    events = [*_events(steps)]
    with TemporaryDirectory() as folder:
        program, file = Path(folder, "seats.erl"), Path(folder, "steps")
        program.write_text(PROGRAM + ";\n".join(map(_clause, TABLE)) + ".\n")
        file.write_text("".join(f"{{{seat}, {_atom(line)}}}.\n" for seat, line in events))
        argv = ("escript", program, file, str(COPIES), str(ROUNDS))
        told = subprocess.run(argv, check=True, capture_output=True, text=True).stdout
    ms, awake, resting = (median(column) for column in zip(*_numbers(told), strict=True))
    yield table(
        f"The same in Erlang, a `gen_statem` for each seat, median of {ROUNDS} rounds",
        ("", "us/event", "bytes", "bytes at rest"),
        [
            (
                "floor: its transitions, no guards and no effects",
                f"{ms * 1000 / len(events) / COPIES:.2f}", f"{awake:,.0f}", f"{resting:,.0f}",
            )
        ],
    )  # fmt: skip


def _events(steps: Iterable[Recorded]) -> Iterator[tuple[int, Line]]:
    """Yield the number of a seat, and the line that applied to it, one after the other."""
    seats: dict[tuple[str, int], Seat] = {}
    numbers: dict[tuple[str, int], int] = {}
    for key, event, at, reference, policy, around in steps:
        seat = seats.get(key, Seat(*key))
        outcome = kernel.step(seat, event, at, reference, policy, around)
        seats[key] = outcome.seat
        for line in outcome.lines:
            yield numbers.setdefault(key, len(numbers)), line


def _clause(line: Line) -> str:
    target = target_of(line)
    data, then = "_", "keep_state_and_data"
    if target is not None:
        data, then = "Id", f"{{next_state, {target.value}, Id}}"
    return f"handle_event(cast, {_atom(line)}, {line.source.value}, {data}) -> {then}"


def _atom(line: Line) -> str:
    return f"'{line.id}'"


def _numbers(told: str) -> Iterator[list[int]]:
    return ([int(one) for one in line.split()] for line in told.splitlines())
