#!/bin/bash
# Runs tests/cluster/hosts/installation.py on test machines that boot a real systemd: systemd.sh PACKAGES
# PACKAGES is a directory with Shoal's Debian packages.
tests=$(cd "$(dirname "$0")/.." && pwd)
PYTHONPATH=$tests exec python3 "$tests/cluster/hosts/installation.py" "$1" --systemd
