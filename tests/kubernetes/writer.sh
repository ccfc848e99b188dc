#!/bin/bash
# Numbers the lines of two files, which stay open, and one of them locked, until /tmp/stop exists. Any error ends it.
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
