#!/bin/bash
# Uses the archive, the wheel and the jar of DIR in a new Debian 11, which is made there: archive.sh DIR
set -euo pipefail
cd "$1"
system=$PWD/system

# Runs its input there, with processes and a network of its own.
there() {
	unshare --mount --pid --net --fork --kill-child bash -ec 'ip link set lo up; mount --rbind "$0" "$0"; cd "$0"
		mount -t proc proc proc; mount -t sysfs -o ro sysfs sys
		env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin chroot . bash -ec "$1"; exit' "$system" "$(cat)"
}

mmdebstrap --quiet --variant apt --include fuse3 bullseye "$system"
mknod -m 0666 "$system/dev/fuse" c 10 229
ln -s ../proc/self/mounts "$system/etc/mtab"  # as a boot does; fusermount3 needs it
mkdir "$system/srv/shoal"
tar -xf shoal-*.tar.gz -C "$system/srv/shoal" --strip-components 1
cp shoal-*.whl shoal-*.jar "$system/srv"

echo "== the archive alone, without root"
there <<'END'
cd /tmp
setpriv --reuid nobody --regid nogroup --clear-groups bash -ec '
	/srv/shoal/bin/shoal dev start
	cp -r /srv/shoal/{bin,docs} shoal-dev/mnt
	/srv/shoal/bin/shoal dev stop
	/srv/shoal/bin/shoal dev start
	diff -r /srv/shoal/bin shoal-dev/mnt/bin
	diff -r /srv/shoal/docs shoal-dev/mnt/docs
	/srv/shoal/bin/shoal dev wipe'
END

unshare --mount --pid --fork --mount-proc="$system/proc" env DEBIAN_FRONTEND=noninteractive chroot "$system" \
	sh -c 'apt-get update && apt-get install -y --no-install-recommends systemd python3-pip openjdk-17-jre-headless' >/dev/null
cat >Hello.java <<'END'
public class Hello {
    public static void main(String[] unused) throws Exception {
        java.nio.file.Files.writeString(java.nio.file.Path.of(java.net.URI.create("shoal:/java")), "java");
    }
}
END
javac --release 17 -d "$system/srv" Hello.java

echo "== installed, with the wheel and the jar"
there <<'END'
/srv/shoal/install
echo 'replicas = 1' >>/etc/shoal/metaserver.conf
/srv/shoal/install
grep -x 'replicas = 1' /etc/shoal/metaserver.conf
rm -r /srv/shoal
shoal key create
for server in metaserver chunkserver; do
	command=$(sed -n 's/^ExecStart=//p' /etc/systemd/system/shoal-$server.service)
	setpriv --reuid shoal --regid shoal --clear-groups $command --daemon --log-file /tmp/$server.log
done
mount -t fuse.shoal 127.0.0.1:/ /mnt
pip install --quiet --no-index /srv/*.whl
python3 -c 'import shoal
with shoal.FileSystem().open("/python", "w") as file: file.write("python")'
java -cp '/srv:/srv/*' Hello
[ "$(cat /mnt/python /mnt/java)" = pythonjava ]
shoal umount /mnt
END
echo "the archive, the wheel and the jar work in Debian 11"
