#!/bin/sh
# Creates the user and the data directory of the service. The arguments are, from dpkg, `configure` and the previously installed version, if
# there is one, and from rpm the number of installed versions.
#
# The first installation does not start the service: a node that has run as a single node cannot join a cluster with the same data.
set -e

upgrade=
case "$1" in
configure) [ -z "$2" ] || upgrade=yes ;;
1) ;;
[2-9]) upgrade=yes ;;
*) exit 0 ;;
esac

getent group chronik >/dev/null || groupadd --system chronik
getent passwd chronik >/dev/null || useradd --system --gid chronik --comment Chronik \
    --home-dir /var/lib/chronik --no-create-home --shell /usr/sbin/nologin chronik
[ -d /var/lib/chronik ] || install -d -o chronik -g chronik -m 0700 /var/lib/chronik

if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    # A node of a cluster becomes ready only when enough other nodes run. The package manager does not wait for them.
    [ -z "$upgrade" ] || systemctl --no-block try-restart chronik.service
fi
