"""Corner cases in which a file command could change the wrong file, lose bytes or never finish.

Each case is a bash script and the words that it must print. The script runs in a directory of the mount. $S is that
directory as a shoal:/ path, and $L is a local directory. `s` runs shoal, and then prints "=" and its exit status.
"""
import os
from collections.abc import Iterator

import pytest
from command_support import Place, cluster

PRELUDE = """
s() { timeout 60 shoal "$@"; echo "=$?"; }
await() { for _ in $(seq 400); do grep -q "$1" "$2" && return; sleep 0.05; done; }
"""
CASES = {
    "a link onto its file": ("echo 1 >f; ln -s f l; s mv $S/l $S/f; s cp -a $S/l $S/f; s cp $S/f $S/l; cat f l",
                             "=1 =1 =1 1 1"),
    "the same through a mount": ("echo 1 >f; ln -s f l; ln -s $PWD/f $L/l; s cp -a l $S/f; s cp -a $S/l f;"
                                 "s cp -a $L/l $S/f; s cp f $S/f; cat f", "=1 =1 =1 =1 1"),
    "into itself": ("mkdir -p d/e; echo 1 >d/f; echo 2 >d/e/f; s cp -r $S/d/. $S/d/e; s cp -r d $S/d/e;"
                    "s cp -r $S/d d; s mv $S/d $S/d/e; cat d/e/f; find d | wc -l", "=1 =1 =1 =1 2 4"),
    "onto its own source": ("mkdir -p a/b/b; echo 1 >a/b/f; echo 2 >a/b/b/f; s cp -r $S/a/b/. $S/a; cat a/f a/b/f",
                            "=0 1 2"),
    "its own output": ("echo 1 >f; ulimit -f 100; timeout 60 shoal cat $S/f >>f; echo $?; cat f", "1 1"),
    "just created": ("mkdir a b d e; echo 1 >a/f; echo 2 >b/f; s cp $S/[ab]/f $S/e; s mv $S/[ab]/f $S/d;"
                     "cat e/f d/f b/f", "=1 =1 1 1 2"),
    "through a link just created": ("mkdir a b d; ln -s g a/f; echo 1 >b/f; echo 2 >d/g; s cp -r $S/a/f $S/b/f $S/d;"
                                    "cat d/g", "=1 2"),
    "the same to a file with two names": ("mkdir a b d; ln -s g a/f; echo 1 >b/f; echo 2 >d/g; ln d/g d/h;"
                                          "s cp -r $S/a/f $S/b/f $S/d; readlink d/f; cat d/g", "=1 g 2"),
    "the way there is replaced": ("ln -s none f; ln -s . $L/f; s cp -r $S/f $L/f/; ls -A $L", "=0 f"),
    "named twice": ("mkdir d; echo 1 >f; s cp $S/f $S/./f $S/d; cat d/f", "=0 1"),
    "a first name is replaced": ("mkdir -p a/d b/d c/d t; echo 1 >a/d/f; ln a/d/f c/d/g; echo 2 >b/d/f;"
                                 "s cp -r $S/[abc]/d $S/t; cat t/d/f t/d/g", "=0 2 1"),
    "onto a link": ("mkdir d; echo 1 >f; echo 2 >g; ln -s g l; ln -s ../g d/f; ln -s none n; s cp $S/f $S/l; cat g;"
                    "echo 3 >f; s cp $S/f $S/d; cat g; echo 4 | s cp - $S/l; cat g; s cp $S/f $S/n; readlink l d/f n",
                    "=0 1 =0 3 =0 4 =1 g ../g none"),
    "streams": ("echo 1 >f; chmod 600 f; echo 2 | s cp -n - $S/f; s cp -n <(echo 2) $S/f; echo 2 | s cp - $S/f/; cat f;"
                "echo 3 | s cp - $S/f; stat -c %a f; s cp /proc/version $S/v; cmp v /proc/version && echo same;"
                "{ echo 0; s cp $S/f /dev/stdout; } >$L/out; cat $L/out", "=0 =0 =1 1 =0 600 =0 same 0 3 =0"),
    "all tests hold": ("touch -d '9 days ago' a; touch b; touch -d '40 days ago' c; touch -d '90 seconds ago' m;"
                       "s find $S -mtime +7 -mtime -30 -delete; s find $S -type f -name '' -delete;"
                       "s find $S -name b -name c -delete; s find $S -type f -size +18446744073709551615 -delete; ls;"
                       "s find $S/m -mmin +1 -delete; s find $S -delete -name c; ls", "=0 =0 =0 =0 b c m =0 =0 b"),
    "a name that exists wins": ("mkdir 'r[1]' r1; touch 'r[1]/f' r1/g; s rm \"$S/r[1]/*\"; find . -type f",
                                "=0 ./r1/g"),
    "names like lists": ("echo 1 >f; cd $L; echo 2 >x; s cp $S/f '[x]'; s cp $S/f ++; cat x '[x]' ++", "=0 =0 2 1 1"),
    "slashes": ("mkdir d; touch f d/g; ln -s d l; s mv $S/f/ $S/g; s mv $S/l/ $S/g; s rm -rf $S/l/; s cp $S/f $S/n/;"
                "s mkdir -p $S/p/./; s rm -f; ls . d", "=1 =1 =1 =1 =0 =0 .: d f l p d: g"),
    "a loop with a slash": ("ln -s l l; s rm -f $S/l/; s rm $S/l/; s rm -f $S/l/f; ls", "=0 =1 =1 l"),
    "links onto themselves": ("echo 1 >f; ln -s f l; ln -s none n; ln -P n m; mkdir d; ln -s d ld;"
                              "s cp -a $S/l $S/n $S/.; s cp -a $S/n $S/m; s cp $S/f $S/l/; s rm -d $S/ld//; ls",
                              "=1 =0 =1 =1 d f l ld m n"),
    "brackets below": ("mkdir -p 's/[a b]_x' t; echo 1 >'s/[a b]_x/f'; s cp -R $S/s/* $S/t; cat t/*/f", "=0 1"),
    "nothing is left out in silence": ("cd $L; n=$(printf %0200d 0); mkdir -p $(printf $n/%.0s $(seq 25));"
                                       "s cp -r $n $S/deep; rm -r $n", "=1"),
    "counted once": ("mkdir -p d/e; echo 1 >d/e/f; [ $(shoal du -bc $S/d $S/d/e $S/d/e/f $S/d | tail -1 | cut -f1) = "
                     "$(shoal du -bs $S/d | cut -f1) ] && echo same", "same"),
    "after a truncation": ("echo first >f; timeout 60 shoal tail -f $S/f >$L/out & await first $L/out; echo 2 >f;"
                           "await 2 $L/out; echo longer >f; await ger $L/out; kill $!; cat $L/out", "first 2 longer"),
    "nobody reads": ("echo 1 >f; SECONDS=0; timeout 30 shoal tail -f $S/f | head -n 1; echo $((SECONDS < 25))", "1 1"),
    "holes": ("for at in 0 549755813888 1099511627775; do "
              "echo $at | dd of=f bs=1k seek=$at conv=notrunc status=none; done;"
              "truncate -s 2P f; s cp $S/f $S/g; s cp f $S/h;"
              "for f in g h; do stat -c %s $f; echo $(($(stat -c %b $f) < 100));"
              "dd if=$f bs=1k skip=549755813888 count=1 status=none | head -n 1; done",
              "=0 =0" + " 2251799813685248 1 549755813888" * 2),
}


@pytest.fixture(scope="module")  # type: ignore[untyped-decorator]
def place() -> Iterator[Place]:
    with cluster() as started:
        yield started


@pytest.mark.parametrize("name", CASES)  # type: ignore[untyped-decorator]
def test(name: str, place: Place) -> None:
    number, (script, expected) = list(CASES).index(name), CASES[name]
    for folder in (place.own, place.mount):
        os.mkdir(f"{folder}/{number}")
    done = place.run(["bash", "-c", f"S=shoal:/{number} L={place.own}/{number}{PRELUDE}{script}"],
                     f"{place.mount}/{number}")
    got = " ".join(done.stdout.decode().split())
    assert got == expected, f"{got!r}, not {expected!r}\n{done.stderr.decode()[:2000]}"
