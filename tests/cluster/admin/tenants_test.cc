// Tests tenant keys, which are confined to one directory (--root), in commands and in a mount.
#include <gtest/gtest.h>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {
namespace {

// The start of each test's shell script. $ALL is the administrator's mount of the whole file system. `tenant` runs
// shoal with the tenant's key, which is stored behind symlinks like a mounted Kubernetes Secret.
constexpr const char* kTenantSetUp = R"sh(
  set -euxo pipefail
  export LC_ALL=C
  fails() { local out; if out=$("${@:2}" 2>&1); then return 1; fi; [[ $out == *"$1"* ]]; }
  shows() { local out; out=$("${@:2}") && [[ $out == *"$1"* ]]; }
  lacks() { local out; out=$("${@:2}") && [[ $out != *"$1"* ]]; }
  soon() { local end=$((SECONDS + 60)); until "$@"; do ((SECONDS < end)) || return 1; sleep 0.05; done; }
  admin() { SHOAL_CONFIG=$CONFIG "$SHOAL" "$@"; }
  tenant() { SHOAL_KEY=$PWD/secret/key "$SHOAL" "$@"; }
  issue() {
    local version; version=$(mktemp -d secret/..XXXX)
    admin key client team "$@" >"$version/key"
    chmod 440 "$version/key"
    ln -sfn "${version#secret/}" secret/..data
  }
  mkdir -p secret m "$ALL"/k8s/{team/volume,neighbour}
  ln -s ..data/key secret/key
  issue --root /k8s/team --manage
  tenant mount m -o nosharecache
  trap 'admin umount --force m' EXIT
)sh";

void RunWithTenant(const std::string& script) {
  const std::unique_ptr<Cluster> cluster = Cluster::Start({.chunkservers = 1, .replicas = 1});
  ASSERT_NE(cluster, nullptr);
  const TempDir here;
  const Outcome done = RunProgram({"env", "CONFIG=" + cluster->config(), "SHOAL=" + Program("shoal"),
                                   "ALL=" + cluster->mount(), "bash", "-c", kTenantSetUp + script + "admin meta check"},
                                  Milliseconds(200000), here.path());
  EXPECT_EQ(done.exit, 0) << done.Text();
}

TEST(TenantKeys, ATenantManagesWhatIsBelowItsRoot) {
  RunWithTenant(R"sh(
    echo one >m/volume/f
    [[ $(tenant ls shoal:/../..) == volume && $(cat "$ALL/k8s/team/volume/f") == one ]]

    # Each is the first use of its feature.
    tenant trash on m/volume
    tenant clone shoal:/volume shoal:/copy
    tenant snapshot create m/volume monday
    tenant quota set m/volume --size 1MB
    fails 'quota exceeded' dd if=/dev/zero of=m/volume/big bs=1M count=2
    (($(df --output=iused m/volume | tail -1) == 2))
    shows 1024 df --output=size m/volume
    rm m/volume/{big,f}
    tenant undelete m/volume/f
    echo two >m/volume/f
    shows f tenant snapshot diff m/volume monday
    tenant restore m/volume --from monday
    [[ $(cat m/volume/f m/copy/f m/volume/.snapshots/monday/../../f) == $'one\none\none' ]]
    tenant snapshot create m/volume tuesday
    since=$(date -d "1 second" "+%F %T")
    soon eval '[[ ! $(date "+%F %T") < $since ]]'
    echo three >m/volume/new
    tenant undo m/volume --user "$UID" --since "$since"
    [[ ! -e m/volume/new ]]
    tenant snapshot rename m/volume monday first
    tenant snapshot delete m/volume first
    tenant trash on m/copy
    tenant rm -r shoal:/copy
    tenant undelete shoal:/copy
    shows one cat m/copy/f

    admin quota set shoal:/k8s/team --size 8MB
    admin quota set shoal:/k8s/neighbour --size 8MB
    admin snapshot create shoal:/k8s above
    admin snapshot create shoal:/k8s/team nightly
    [[ $(ls m/.snapshots) == nightly ]]
    rm m/volume/f
    tenant restore m/volume --from nightly
    shows 8192 df --output=size m
    shows shoal:/volume tenant quota show
    for command in 'quota show' 'quota show m/volume' 'snapshot list m/volume' 'trash list m' 'du shoal:/' df; do
      lacks k8s tenant $command --json
    done
    for command in 'quota set m --size 1TB' 'quota remove m' 'trash off m' 'snapshot delete m nightly'; do
      fails 'below its root' tenant $command
    done
    fails 'another root' admin quota set m --size 1TB --key "$(dirname "$CONFIG")/cluster.key"

    mkdir part
    tenant mount :/volume part -o nosharecache
    seen=$(cat part/f; tenant quota show part) || true
    admin umount part
    [[ $seen == one*'1.0 MiB'* ]]
  )sh");
}

TEST(TenantKeys, AKeyFollowsItsDirectory) {
  RunWithTenant(R"sh(
    exec 3>m/open
    echo before >&3
    mv "$ALL/k8s/team/open" "$ALL/k8s/neighbour/"
    fails 'Stale file handle' bash -c 'echo after >&3'
    exec 3>&-
    [[ $(cat "$ALL/k8s/neighbour/open") == before ]]

    mv "$ALL/k8s/team" "$ALL/blue"
    touch m/f
    shows 'in /blue only' admin key list
    issue --renew
    shows f tenant ls shoal:/
    fails 'revoke the key' admin quota remove shoal:/blue
    admin key revoke team
    soon fails 'Permission denied' mkdir m/f
    admin quota remove shoal:/blue
    issue --root shoal:/blue
    soon touch m/g
    fails 'without --manage' tenant snapshot create shoal:/volume

    admin trash on shoal:/
    rm -r "$ALL/blue"
    mkdir "$ALL/blue"
    fails 'directory of this key was removed' tenant ls shoal:/
    mkdir late
    fails 'directory of this key was removed' tenant mount late || { admin umount late; false; }
    fails 'Permission denied' touch m/h
    shows 'its root is gone' admin key list
    fails 'lost its root' admin key client team --renew
    mv "$ALL/blue" "$ALL/other"
    admin undelete shoal:/blue
    shows g ls m

    fails 'shoal mkdir -p' admin key client bad --root /missing
    fails 'must be a directory' admin key client bad --root /blue/f
    fails 'whole path' admin key client bad --root ''
    fails 'add --root' admin key client bad --manage
    fails 'leave out' admin key client bad --root /blue --manage --read-only
    fails already admin key client team --root /other
    lacks other admin quota show
    lacks '"bad"' admin key list --json
    admin key client all --root / --manage >all.key
    admin snapshot create shoal:/other --key all.key
    for mode in 444 460; do
      chmod "$mode" secret/key
      fails 'other users' tenant ls shoal:/
    done
  )sh");
}

}  // namespace
}  // namespace shoal::test
