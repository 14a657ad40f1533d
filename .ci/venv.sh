#!/bin/sh
# Create an empty .venv with the locked version of uv, which the Makefile uses to fill it.
set -eu
cd "$(dirname "$0")/.."

python=
for name in python3.15 python3; do
    # Run it, because a name on PATH may be a shim with no interpreter behind it.
    if "$name" -c 'import sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; then
        python=$name
        break
    fi
done
if [ -z "$python" ]; then
    echo "seatwarden needs Python 3.15 or newer, as python3.15 or python3 on the PATH" >&2
    exit 1
fi

# Debian packages the venv module separately.
if ! "$python" -c 'import ensurepip, venv' 2>/dev/null; then
    if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
        echo "$python cannot create virtual environments; on Debian: apt-get install $python-venv" >&2
        exit 1
    fi
    echo "Installing $python-venv"
    apt-get -qq update
    DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends "$python-venv" >/dev/null
fi

"$python" -m venv --clear .venv
awk '/^[^ ]/ { selected = /^uv==/ } selected' requirements.lock >.venv/uv.txt
.venv/bin/pip install --quiet --disable-pip-version-check --require-hashes -r .venv/uv.txt
