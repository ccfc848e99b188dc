#!/bin/bash
# Runs in a test pod, and appends consecutive numbers to two files until /tmp/stop exists. Both files stay open, and the
# first stays locked. Any error ends the script, which shows that the pod's volume was disturbed.
set -eu
exec 3>/data/lines 4>/part/lines
flock 3
count=0
until [ -e /tmp/stop ]; do
	count=$((count + 1))
	echo $count >&3
	echo $count >&4
	[ "$(</data/nested/word)" = nested ]
	((count % 10)) || sync /data/lines /part/lines
	echo $count
	sleep 0.2
done
sync /data/lines /part/lines
