#!/bin/bash
# Tests the release tarball, the wheel and the jar in DIR on a new Debian 11, created in DIR/system: archive.sh DIR
set -euo pipefail
. "$(dirname "$0")/system.sh"
cd "$1"
system=$PWD/system

make_system "$system" bullseye fuse3
mkdir "$system/srv/shoal"
tar -xf shoal-*.tar.gz -C "$system/srv/shoal" --strip-components 1
cp shoal-*.whl shoal-*.jar "$system/srv"

echo "== the archive alone, without root"
in_system "$system" --net <<'END'
cd /tmp
setpriv --reuid nobody --regid nogroup --clear-groups bash -ec '
	/srv/shoal/bin/shoal dev start --s3
	cp -r /srv/shoal/{bin,docs} shoal-dev/mnt
	/srv/shoal/bin/shoal policy set shoal-dev/mnt/bin --code 2+1 --less-safe --after 0 --recursive --wait
	/srv/shoal/bin/shoal dev stop
	/srv/shoal/bin/shoal dev start
	diff -r /srv/shoal/bin shoal-dev/mnt/bin
	diff -r /srv/shoal/docs shoal-dev/mnt/docs
	/srv/shoal/bin/shoal dev wipe'
END

in_system "$system" >/dev/null <<'END'
apt-get update
DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends systemd python3-boto3
END
add_toolchain "$system" python java
cat >Hello.java <<'END'
public class Hello {
    public static void main(String[] unused) throws Exception {
        java.nio.file.Files.writeString(java.nio.file.Path.of(java.net.URI.create("shoal:/java")), "java");
    }
}
END
javac --release 25 -d "$system/srv" Hello.java

echo "== installed, with the wheel and the jar"
in_system "$system" --net <<'END'
mkdir /srv/shoal/shoal-dev
ln -s shoal /srv/link
sh /srv/link/install
[ ! -e /opt/shoal-*/shoal-dev ]
echo 'replicas = 1' >>/etc/shoal/metaserver.conf
echo '# edited' >>/etc/systemd/system/shoal-metaserver.service
/srv/shoal/install
grep -x '# edited' /etc/systemd/system/shoal-metaserver.service
grep -x 'replicas = 1' /etc/shoal/metaserver.conf
rm -r /srv/shoal
shoal key create
for server in metaserver chunkserver; do
	command=$(sed -n 's/^ExecStart=//p' /etc/systemd/system/shoal-$server.service)
	setpriv --reuid shoal --regid shoal --clear-groups $command --daemon --log-file /tmp/$server.log
done
mount -t fuse.shoal 127.0.0.1:/ /mnt
python3 -c 'import urllib.request
for port in 7601, 7611: assert b"shoal_" in urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics").read()'
python3 -m pip install --quiet --no-index /srv/*.whl
python3 -c 'import shoal
with shoal.FileSystem().open("/python", "w") as file: file.write("python")'
java --enable-native-access=ALL-UNNAMED -cp '/srv:/srv/*' Hello
[ "$(cat /mnt/python /mnt/java)" = pythonjava ]
shoal umount /mnt
END

echo "== the installed S3 gateway"
in_system "$system" --net <<'END'
id shoal-s3
ls /etc/shoal/s3.env /opt/shoal-*/share/doc/shoal-s3/modules/go/LICENSE
grep -x ExecStart=/usr/local/bin/shoal-s3 /etc/systemd/system/shoal-s3.service
cd /tmp
shoal dev start --s3 --json >started
/usr/bin/python3 -c 'import boto3, json
told = json.load(open("started"))["s3"]
s3 = boto3.client("s3", "us-east-1", endpoint_url=told["endpoint"], aws_access_key_id=told["access_key"],
                  aws_secret_access_key=told["secret_key"])
s3.create_bucket(Bucket="hello")
s3.put_object(Bucket="hello", Key="file", Body=b"from s3")
assert s3.get_object(Bucket="hello", Key="file")["Body"].read() == b"from s3"'
grep -x 'from s3' shoal-dev/mnt/buckets/hello/file
shoal dev wipe
END
echo "the archive with its gateway, the wheel and the jar work in Debian 11"
