// Tests snapshots, quotas, clones and the trash through mounts, with ordinary programs.
#include <gtest/gtest.h>
#include <unistd.h>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {
namespace {

// Shell functions that precede each test's script. `fails TEXT CMD` expects CMD to fail with a message that contains
// TEXT, `says TEXT CMD` expects it to print exactly TEXT, and `soon CMD` retries it for up to a minute.
constexpr const char* kShellHelpers = R"sh(
  set -euxo pipefail
  export LC_ALL=C
  fails() { local out; if out=$("${@:2}" 2>&1); then return 1; fi; [[ $out == *"$1"* ]]; }
  soon() { local end=$((SECONDS + 60)); until "$@"; do ((SECONDS < end)) || return 1; sleep 0.05; done; }
  says() { local out; out=$("${@:2}") && [[ $out == "$1" ]]; }
  py() { python3 -c "import errno, fcntl, mmap, os, struct, sys; $1" "${@:2}"; }
  as() { setpriv --reuid "$1" --regid "$1" --clear-groups "${@:2}"; }
  snap() { shoal snapshot create "shoal:$DIR/${2-}" "$1"; }
  mount_as() { mkdir "$TMP/m"; shoal mount "$@"; trap 'cd /; shoal umount "$TMP/m"' EXIT; }
)sh";

// All tests share one cluster with four mounts, and each test has its own directory in it.
class AreasInMounts : public testing::Test {
 protected:
  static void SetUpTestSuite() {
    cluster_ = Cluster::Start();
    if (!cluster_) return;
    for (const char* name : kOthers) {
      const std::string path = cluster_->dir() + "/" + name;
      ASSERT_EQ(RunProgram({"mkdir", path}).exit, 0);
      const Outcome mounted = cluster_->Shoal({"mount", path, "--config", cluster_->config(), "-o", "nosharecache"});
      ASSERT_EQ(mounted.exit, 0) << mounted.Text();
    }
  }
  static void TearDownTestSuite() {
    if (!cluster_) return;
    for (const char* name : kOthers) EXPECT_EQ(cluster_->Shoal({"umount", cluster_->dir() + "/" + name}).exit, 0);
    cluster_.reset();
  }
  void SetUp() override { ASSERT_NE(cluster_, nullptr); }

  // Starts a bash script in $A. $A to $D are the test's directory as seen through each of the four mounts, and $DIR is
  // its path in the cluster. $TMP is a local directory.
  std::unique_ptr<Process> Begin(const std::string& script) {
    std::vector<std::string> command = {"env",
                                        "SHOAL_CONFIG=" + cluster_->config(),
                                        "SHOAL=" + Program("shoal"),
                                        "DIR=/" + name_,
                                        "TMP=" + local_.path(),
                                        "A=" + cluster_->Path(name_)};
    for (const std::string other : kOthers)
      command.push_back(other + "=" + cluster_->dir() + "/" + other + "/" + name_);
    const std::string start = R"(PATH=${SHOAL%/*}:$PATH; unset SHOAL; mkdir -p "$A"; cd "$A")";
    command.insert(command.end(), {"bash", "-c", start + kShellHelpers + script});
    return Process::Start(command);
  }
  static void Finish(Process& process) {
    const Outcome outcome = process.Wait(Milliseconds(120'000) * kSlowness);
    EXPECT_EQ(outcome.exit, 0) << outcome.Text();
  }
  void Script(const std::string& script) { Finish(*Begin(script)); }
  std::string FirstChunk(const std::string& file) {
    const nlohmann::json stat = cluster_->Json({"stat", cluster_->Path(name_ + "/" + file)});
    return stat.at("chunks").at(0).at("chunk").dump();
  }

  static constexpr const char* kOthers[] = {"B", "C", "D"};
  static inline std::unique_ptr<Cluster> cluster_;
  const std::string name_ = testing::UnitTest::GetInstance()->current_test_info()->name();
  TempDir local_;
};

// ---- clones ----

TEST_F(AreasInMounts, CpSharesChunksAfterAFirstClone) {
  Script(R"sh(
    head -c 3000000 /dev/urandom > $TMP/f; cp $TMP/f f
    shoal clone f first
  )sh");
  // A mount's copies share chunks only once it has learned of the cluster's first clone, so retry until then.
  EXPECT_TRUE(Eventually([this] {
    Script("rm -f copy; chmod 444 f; cp f copy; chmod 644 f copy");
    return FirstChunk("copy") == FirstChunk("f");
  }));
  Script(R"sh(
    exec 3>> f; echo one >&3; cp f second; echo two >&3; sync f
    printf x | dd of=$B/copy conv=notrunc,fsync
    cmp $TMP/f $C/first
    cmp <(cat $TMP/f; echo one) $C/second
    cmp <(cat $TMP/f; echo one; echo two) $C/f
    cmp <(printf x; tail -c +2 $TMP/f) copy
  )sh");
}

// ---- snapshots ----

TEST_F(AreasInMounts, TheListComesAndGoesWithTheSnapshots) {
  Script(R"sh(
    mkdir sub; ls $B
    for m in $A $B; do fails 'No such file' stat $m/.snapshots; done
    snap one
    for m in $A $B $B/sub; do says one ls $m/.snapshots; done
    says sub ls -A
    fails 'No such file' stat .snapshots/two
    fails 'No such file' stat .snapshots/one/.snapshots
    mkdir later; fails 'No such file' stat later/.snapshots
    snap two
    says $'one\ntwo' ls -U .snapshots; says two ls later/.snapshots; ls -la .snapshots .snapshots/two
    shoal snapshot delete shoal:$DIR one; fails 'No such file' stat .snapshots/one
    shoal snapshot delete shoal:$DIR two; fails 'No such file' stat .snapshots
  )sh");
}

TEST_F(AreasInMounts, ARealEntryWins) {
  Script(R"sh(
    mkdir .snapshots; echo mine > .snapshots/f
    snap s
    says f ls .snapshots; says f ls $B/.snapshots
    rm -r .snapshots
    for m in $A $B; do says mine cat $m/.snapshots/s/.snapshots/f; done
  )sh");
}

TEST_F(AreasInMounts, ToolsReadASnapshot) {
  Script(R"sh(
    mkdir -p t/a/b t/many; cd t
    head -c 2500000 /dev/urandom > a/big; echo small > a/b/f; ln a/b/f hard; ln -s a/b/f soft; cp /bin/echo .
    (cd many; seq 1100 | xargs touch)
    git init -q; git add a/b; git -c user.name=a -c user.email=a@b commit -qm first
    sqlite3 db 'create table t(x); insert into t values (7)'
    py 'os.setxattr("hard", "user.k", b"v")'
    cd ..; cp -a t $TMP/t
    printf data | dd of=sparse bs=1M seek=1000
    snap s
    echo changed > t/hard; truncate -s 5 t/a/big; rm -r t/.git t/db t/echo t/many/7 sparse
    S=$B/.snapshots/s/t
    diff -r $TMP/t $S; fails differ cmp $B/t/hard $S/hard
    cmp <(cd $TMP/t; find . -printf '%p %M %T@\n' | sort) <(cd $S; find . -printf '%p %M %T@\n' | sort)
    [ $S/hard -ef $S/a/b/f ]; says $(stat -c %i $S/hard) stat -c %i .snapshots/s/t/hard
    cp -a $S/a $B/back; diff -r $TMP/t/a back
    tar -C $S -c . | tar -C $TMP/t -d
    if type rsync; then says '' rsync -aHXnci $S/ $TMP/t; fi
    git -C $S fsck; says '' git -C $S status -s a/b
    says 7 sqlite3 $S/db 'select x from t'
    says hi $S/echo hi
    cd $C/.snapshots/s
    py 'assert os.listxattr("t/hard") == ["user.k"] and os.getxattr("t/hard", "user.k") == b"v"'
    py 'assert mmap.mmap(os.open("t/hard", 0), 0, prot=mmap.PROT_READ)[:] == b"small\n"'
    py 'assert os.lseek(os.open("sparse", 0), 0, os.SEEK_DATA) == 1000 << 20'
    sync t/hard t ..; df . ..
    says small shoal cat shoal:$DIR/t/.snapshots/s/soft
    says small shoal cat shoal:$DIR/t/a/.snapshots/s/b/../../../../.snapshots/s/hard
    shoal stat shoal:$DIR/.snapshots/s/t/a/big
  )sh");
  EXPECT_EQ(FirstChunk("back/big"), FirstChunk(".snapshots/s/t/a/big"));
}

TEST_F(AreasInMounts, NothingChangesASnapshot) {
  Script(R"sh(
    mkdir d; echo old > f; touch -a -d @1000 f; snap s; cd .snapshots/s
    for c in 'touch f' 'touch new' 'tee f' 'tee -a f' 'truncate -s 0 f' 'fallocate -l 9 f' 'chmod 600 f' 'rm f' 'rmdir d' \
        'mkdir e' 'mkfifo p' 'ln f g' 'ln -s f g' 'mv f g' "mv f $A/g" "mv $A/f g" "ln $A/f g" \
        'mkdir ../t' 'rmdir ../s' 'mv ../s ../t' 'chmod 700 ..' "rmdir $A/.snapshots" "mv $A/.snapshots $A/g"; do
      fails 'Read-only' $c < /dev/null
    done
    fails 'Read-only' py 'os.setxattr("f", "user.k", b"v")'
    fails 'Read-only' py 'os.truncate("f", 0)'
    fails 'cross-device' ln f $A/g
    fails '' shoal rm -r shoal:$DIR/.snapshots/s/d
    fails '' shoal rm f
    says old cat f; says 1000 stat -c %X f; says 1000 stat -c %X $A/f
    says $'d\nf' ls; says $'d\nf' ls $A; says old cat $B/f
  )sh");
}

TEST_F(AreasInMounts, ADirectoryKeepsBothItsPaths) {
  Script(R"sh(
    mkdir -p sub/deep; snap s
    cd .snapshots/s/sub/deep
    (cd $A/sub/.snapshots/s/deep; ls $A/.snapshots/s/sub/deep; says $PWD /bin/pwd -P; [ ../../.. -ef $A/sub ])
    says $PWD /bin/pwd -P; [ ../../../.. -ef $A ]
    cd $A/sub/.snapshots/s/deep; mv $B/sub $B/moved
    soon says $A/moved/.snapshots/s/deep /bin/pwd -P
  )sh");
}

TEST_F(AreasInMounts, LocksInASnapshotLeaveTheLiveFileAlone) {
  Script(R"sh(
    touch f; snap s; F=.snapshots/s/f
    exec 3< $F; flock -x 3
    fails '' flock -ns $F true; fails '' flock -w 0.05 $F true; flock -nx f true
    flock -s $F true 3<&- &
    exec 3<&-; wait $!
    py 'fcntl.lockf(open(sys.argv[1]), fcntl.LOCK_SH | fcntl.LOCK_NB)' $F
  )sh");
}

TEST_F(AreasInMounts, ASnapshotKeepsPermissions) {
  if (geteuid() != 0) GTEST_SKIP() << "needs root";
  Script(R"sh(
    echo secret > f; cp /bin/echo run; chmod 711 run .
    py 'acl = [(1, 6, -1), (2, 4, 2001), (4, 0, -1), (16, 4, -1), (32, 0, -1)]
os.setxattr("f", "system.posix_acl_access", b"\2\0\0\0" + b"".join(struct.pack("<HHi", *e) for e in acl))'
    snap s; chmod 666 f
    says secret as 2001 cat .snapshots/s/f
    fails denied as 2002 cat .snapshots/s/f
    fails denied as 2002 ls .snapshots/s
    says hi as 2002 env .snapshots/s/run hi
    mkdir -m 700 closed; as 2002 stat -f closed
  )sh");
}

TEST_F(AreasInMounts, ADeletedSnapshotIsStale) {
  Script(R"sh(
    mkdir d; echo old > f; touch d/g; snap s; cd .snapshots/s; exec 3< f 4< d
    shoal snapshot delete shoal:$DIR s
    fails Stale py 'os.listdir(4)'
    soon fails Stale py 'os.posix_fadvise(3, 0, 0, os.POSIX_FADV_DONTNEED); os.pread(3, 9, 0)'
    soon fails Stale cat f; soon fails Stale ls
    cd $A; echo new > f; snap s; says new cat .snapshots/s/f
  )sh");
}

TEST_F(AreasInMounts, ASnapshotCanBeMounted) {
  Script("mkdir d; echo old > d/f; snap s; echo new > d/f");
  for (const std::string option : {"sharecache", "nosharecache"}) {
    Script("rm -df $TMP/m; mount_as shoal:$DIR/.snapshots/s $TMP/m -o " + option + R"sh(
      cd $TMP/m; says old cat d/f; ls -la; df .; fails Read-only touch g
    )sh");
  }
}

TEST_F(AreasInMounts, AClientKeyReadsSnapshots) {
  Script(R"sh(
    echo old > f; echo gone > g; snap s; echo new > f; rm g
    (umask 077; shoal key client reader --read-only --squash 2001 > $TMP/key)
    mount_as $TMP/m --key $TMP/key -o nosharecache
    says $'old\ngone' cat $TMP/m/$DIR/.snapshots/s/*
  )sh");
}

TEST_F(AreasInMounts, ASnapshotIsOneInstantOverTwoMounts) {
  Script(R"sh(
    py 'files = [os.open(path, os.O_WRONLY | os.O_CREAT) for path in sys.argv[2:]]; n = 0
while os.path.isdir(sys.argv[1]) and not os.listdir(sys.argv[1]):
    n += 1
    for f in files: os.pwrite(f, b"%9d" % n, 0)
for f in files: os.fsync(f)' $TMP $A/first $B/second &
    soon test -s second
    for s in 1 2 3 4 5; do before[s]=$(< second); snap $s; seen[s]=$(cat $C/.snapshots/$s/*); done
    touch $TMP/stop; wait $!
    for s in 1 2 3 4 5; do
      says "${seen[s]}" cat $D/.snapshots/$s/*
      read first second <<< "${seen[s]}"
      ((second >= before[s] && (first == second || first == second + 1)))
    done
  )sh");
}

// ---- quotas ----

TEST_F(AreasInMounts, FourMountsStopAtTheSizeLimit) {
  Script(R"sh(
    shoal quota set shoal:$DIR --size 8MiB
    for m in A B C D; do fails quota dd if=/dev/zero of=${!m}/$m bs=4k count=3000 & all+=($!); done
    for job in ${all[@]}; do wait $job; done
    cat A B C D | says $((8 << 20)) wc -c
    says 0 stat -f -c %a .; (($(stat -f -c '%b * %S' .) == 8 << 20))
    fails quota truncate -s +1 A; fails quota fallocate -l 1 E; fails quota cp $(ls -S | head -1) F
    dd if=/dev/zero of=$(ls -S | head -1) bs=4k count=1 conv=notrunc,fsync
    rm A B C D; soon dd if=/dev/zero of=$B/again bs=1M count=8
  )sh");
}

TEST_F(AreasInMounts, FourMountsStopAtTheFileLimit) {
  Script(R"sh(
    shoal quota set shoal:$DIR --files 300
    for m in A B C D; do mkdir ${!m}/$m; done
    for m in A B C D; do
      fails quota py '[open(f"{sys.argv[1]}/{n}", "w").close() for n in range(300)]' ${!m}/$m & all+=($!)
    done
    for job in ${all[@]}; do wait $job; done
    find . -mindepth 1 | says 300 wc -l
    says '300 0' stat -f -c '%c %d' A
    fails quota mkdir d; fails quota ln -s a b; fails quota mkfifo p
  )sh");
}

TEST_F(AreasInMounts, MvCopiesADirectoryIntoAQuota) {
  Script(R"sh(
    mkdir q d; echo text > d/f; shoal quota set shoal:$DIR/q --size 1MiB
    fails cross-device py 'os.rename("d", "q/d")'; fails cross-device ln d/f q/f
    mv d q; says text cat $B/q/d/f; says q ls
    cd q/d; rm -r $B/q/d; stat -f .
  )sh");
}

// ---- trash ----

TEST_F(AreasInMounts, WhatComesBackFromTheTrashWorksWhereItWasRemoved) {
  Script(R"sh(
    shoal trash on shoal:$DIR
    mkdir -p d/e; echo one > d/e/f; echo one > d/open
    numbers=$(stat -c %i d d/e d/e/f d/open)
    exec 3>> d/open
    for remover in $A $A $B; do
      cd $A/d/e; rm -r $remover/d; fails 'No such file' stat $A/d
      shoal undelete shoal:$DIR/d
      says $'e\nopen' ls $A/d; says f ls $A/d/e
      says "$numbers" stat -c %i $A/d $A/d/e $A/d/e/f $A/d/open
      echo more >> $A/d/e/f; echo other >> $B/d/e/f; says other tail -1 $A/d/e/f
      touch $A/d/e/new; mv $B/d/e/new $B/new
    done
    echo two >&3; says $'one\ntwo' cat $B/d/open; says 1 stat -c %h $A/d/open
    says 7 wc -l < $C/d/e/f
  )sh");
}

TEST_F(AreasInMounts, ADirectoryIsUndeletedFromWithin) {
  Script(R"sh(
    shoal trash on shoal:$DIR
    mkdir -p a/b; echo x > a/b/f
    (cd a/b; rm -r ../b; shoal undelete .)
    says x cat a/b/f
  )sh");
}

// ---- a restart ----

TEST_F(AreasInMounts, OpenFilesOfASnapshotSurviveARestart) {
  const std::unique_ptr<Process> reader = Begin(R"sh(
    head -c 300000 /dev/urandom > $TMP/f; cp $TMP/f f; snap s; rm f
    cd .snapshots/s; exec 3< f 4< ..; flock 3
    touch $TMP/open; soon test -e $TMP/restarted
    says s ls ..; cmp $TMP/f - <&3; fails '' flock -n f true
  )sh");
  Script("soon test -e $TMP/open");
  cluster_->Kill("metaserver");
  cluster_->StartMissing();
  Script("touch $TMP/restarted");
  Finish(*reader);
}

}  // namespace
}  // namespace shoal::test
