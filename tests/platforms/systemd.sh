#!/bin/bash
# Runs the test of the installation on machines that boot a real systemd: systemd.sh PACKAGES
tests=$(cd "$(dirname "$0")/.." && pwd)
PYTHONPATH=$tests exec python3 "$tests/cluster/hosts/installation.py" "$1" --systemd
