#!/bin/sh
# All that is checked, most of it side by side: what only computes begins at once, and takes what time
# the others leave; those with a broker mostly wait, and one version of RabbitMQ needs not wait for the
# other.  The scenes of chaos follow when the machine is theirs: where it is short of time, a worker
# that is slow and a worker that is disturbed look the same.
set -u

pytest=".venv/bin/pytest -p no:cacheprovider"
computing="tests/simulation tests/property tests/unit/statecharts"
told=$(mktemp -d)
running=
tools=
failed=
trap 'kill $tools $running 2>/dev/null; rm -rf "$told"' EXIT
trap 'exit 130' INT TERM

# beside NAME COMMAND...: does it in the background, and keeps what it tells
beside() {
    name=$1
    shift
    "$@" >"$told/$name" 2>&1 &
    running="$running $!"
}

# Waits for all that, and tells what they have told.
all_ended() {
    for one in $running; do
        wait "$one" || failed=yes
    done
    running=
    for one in "$told"/*; do
        echo "-- $(basename "$one")"
        cat "$one"
        rm "$one"
    done
}

# shellcheck disable=SC2046,SC2086 # lists of words
{
    beside "computing" nice $pytest $computing

    echo "== Tools for some tests: RabbitMQ, Graphviz, Node.js, promtool, Chromium; meanwhile:"
    tests/setup.sh &
    tools=$!
    make --no-print-directory lint || exit 1
    wait "$tools" || exit 1
    tools=

    echo "== Tests"
    beside "without a broker" $pytest -m "not broker" $(printf -- "--ignore %s " $computing)
    beside "RabbitMQ 3.10" $pytest -m broker -k "not 4.x" --ignore tests/system/chaos
    echo "-- RabbitMQ 4.x"
    $pytest -m broker -k "4.x" --ignore tests/system/chaos || failed=yes
    all_ended

    beside "chaos, RabbitMQ 3.10" $pytest -m broker -k "3.10" tests/system/chaos
    echo "-- chaos, RabbitMQ 4.x"
    $pytest -m broker -k "4.x" tests/system/chaos || failed=yes
    all_ended
}

[ -z "$failed" ]
