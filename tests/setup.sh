#!/bin/sh
# Install the programs that tests need, unless they are already present. Requires .venv.
#
# Usage: tests/setup.sh COMPONENT...
#
#   rabbitmq        the version in SEATWARDEN_TEST_RABBITMQ, or else any version
#   rabbitmq-4.2    from conda-forge with micromamba, into SEATWARDEN_TEST_CACHE; needs no root
#   rabbitmq-3.10   Debian 12's package
#   postgresql      Debian's package for root, otherwise from conda-forge
#   browser         Chromium, Graphviz and a font with Arial's metrics
#   node            Node.js and npm, from conda-forge
#   namespaces      iproute2 and nftables, for the tests that root can run in network namespaces
#   nginx           nginx, for the tests of a proxy's failure
#   promtool        Prometheus's checker, for the alert rules
#   sqlite          SQLite's shell, for the guide's backup
#   tools           Graphviz, promtool, sqlite3 and systemd-analyze
#
# Debian packages are installed only for root. A component that cannot be installed is reported and
# its tests are skipped; with CI=true it is an error.
set -eu
cd "$(dirname "$0")/.."

cache=${SEATWARDEN_TEST_CACHE:-$HOME/.cache/seatwarden}
log=$(mktemp)
temporary_policy=
incomplete_prefix=
trap 'rm -rf "$log" "$temporary_policy" "$incomplete_prefix"' EXIT
trap 'exit 130' INT TERM

has() {
    command -v "$1" >/dev/null
}

has_font() {
    has fc-match && fc-match --format '%{family}' Arial | grep -qE 'Arial|Liberation Sans|Arimo'
}

has_node() {
    has npm && node -e 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)'
}

# has_rabbitmq [VERSION]
has_rabbitmq() {
    .venv/bin/python -c '
import sys
from tests.support.rabbitmq.nodes import BrokerMissingError, find
try:
    found = find(*sys.argv[1:])
except BrokerMissingError:
    sys.exit(1)
print(f"Found RabbitMQ {found} in {found.root}")' "$@"
}

has_postgresql() {
    .venv/bin/python -c '
from tests.support.postgres import find_postgres
raise SystemExit(find_postgres() is None)'
}

# Run a command and show its output only if it fails.
quietly() {
    "$@" >"$log" 2>&1 </dev/null && return
    tail -n 15 "$log" >&2
    return 1
}

apt_install() {
    [ "$(id -u)" = 0 ] && has apt-get || return 1
    echo "Installing $*"
    # Debian starts a service on installation unless this file forbids it.
    if [ ! -e /usr/sbin/policy-rc.d ]; then
        temporary_policy=/usr/sbin/policy-rc.d
        printf '#!/bin/sh\nexit 101\n' >"$temporary_policy"
        chmod +x "$temporary_policy"
    fi
    export DEBIAN_FRONTEND=noninteractive
    quietly apt-get update || return 1
    quietly apt-get --yes -o DPkg::Lock::Timeout=120 install --no-install-recommends "$@"
}

# Install a server for its programs only, so that it does not start at boot.
apt_install_server() {
    # An existing installation may be in use, and must be neither upgraded nor disabled.
    ! has "$1" && apt_install "$1" || return 1
    if [ -d /run/systemd/system ]; then systemctl --quiet disable --now "$1"; fi
}

# conda_install FOLDER PACKAGE
conda_install() {
    has micromamba || return 1
    incomplete_prefix=$cache/$1
    echo "Installing $2 in $incomplete_prefix"
    quietly micromamba create --yes --prefix "$incomplete_prefix" \
        --override-channels --channel conda-forge "$2" || return 1
    incomplete_prefix=
}

conda_install_rabbitmq() {
    conda_install rabbitmq-4.2 rabbitmq-server=4.2.5
}

# missing WHAT REMEDY
missing() {
    echo "$1 is missing. To get it, $2." >&2
    if [ "${CI:-}" = true ]; then exit 1; fi
    echo "The tests that need it will be skipped." >&2
}

# require PROGRAM PACKAGE
require() {
    has "$1" || apt_install "$2" || missing "$1" "install the package $2"
}

require_promtool() {
    has promtool || apt_install_server prometheus ||
        missing promtool "install the package prometheus"
}

for component; do
    if [ "$component" = rabbitmq ] && [ -n "${SEATWARDEN_TEST_RABBITMQ:-}" ]; then
        component=rabbitmq-$SEATWARDEN_TEST_RABBITMQ
    fi
    case $component in
    rabbitmq)
        has_rabbitmq || conda_install_rabbitmq || apt_install_server rabbitmq-server ||
            missing RabbitMQ "install rabbitmq-server, or install micromamba and run this again"
        ;;
    rabbitmq-4.2)
        has_rabbitmq 4.2 || conda_install_rabbitmq ||
            missing "RabbitMQ 4.2" "install micromamba and run this again"
        ;;
    rabbitmq-3.10)
        has_rabbitmq 3.10 || { apt_install_server rabbitmq-server && has_rabbitmq 3.10; } ||
            missing "RabbitMQ 3.10" "install Debian 12's package rabbitmq-server"
        ;;
    rabbitmq-*)
        has_rabbitmq "${component#rabbitmq-}" ||
            missing "$component" "put its rabbitmq-server on PATH"
        ;;
    postgresql)
        # Root runs the server as another user, which cannot read an installation in root's home.
        has_postgresql || apt_install_server postgresql ||
            { [ "$(id -u)" != 0 ] && conda_install postgresql postgresql; } ||
            missing PostgreSQL "install the package postgresql"
        ;;
    browser)
        require chromium chromium
        require dot graphviz
        has_font || apt_install fontconfig fonts-liberation ||
            missing "A font with Arial's metrics" "install the package fonts-liberation"
        ;;
    node)
        has_node || conda_install node nodejs=26 ||
            missing "Node.js 26 or later" "install it, or install micromamba and run this again"
        ;;
    namespaces)
        [ "$(id -u)" = 0 ] || continue
        require ip iproute2
        require nft nftables
        ;;
    nginx)
        has nginx || apt_install_server nginx || missing nginx "install the package nginx"
        ;;
    promtool)
        require_promtool
        ;;
    sqlite)
        require sqlite3 sqlite3
        ;;
    tools)
        require dot graphviz
        require sqlite3 sqlite3
        [ "$(uname)" != Linux ] || require systemd-analyze systemd
        require_promtool
        ;;
    *)
        echo "Unknown component: $component" >&2
        exit 2
        ;;
    esac
done
