// Test helpers that find, start, stop and compare the metaservers of a cluster with standbys.
#pragma once

#include <string>
#include <vector>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {

// Returns whether `etcd` (Debian package etcd-server) is in PATH.
bool HasEtcd();

// Waits until a metaserver is primary, and returns its name. Fails the test and returns "" if none becomes primary.
std::string PrimaryOf(const Cluster& cluster);
// Returns the names of all metaservers except the primary.
std::vector<std::string> StandbysOf(const Cluster& cluster);
// Returns the name of a metaserver's shoal-etcd process, which is also the name of its directory: "etcd-2" for
// "metaserver-2".
std::string EtcdOf(const std::string& metaserver);
// Returns the name of the metaserver whose etcd member is the etcd leader, or "" if there is no leader.
std::string EtcdLeaderOf(const Cluster& cluster);

// Starts the stopped metaserver `name` with its configuration file, and returns when it is ready or has failed.
// `before` is the command line before the flags: a program, or /usr/bin/env with variables and a program; if empty,
// shoal-metaserver. With `join`, deletes the metaserver's data first, and makes it join the other metaservers.
Outcome StartMetaserver(const Cluster& cluster, const std::string& name, bool join = false,
                        std::vector<std::string> before = {});
// Sends SIGTERM to the server `name`, and waits until it has exited. Fails the test if it was not running, or does not
// exit.
void StopServer(const Cluster& cluster, const std::string& name);

// Unmounts the cluster, and stops its chunkservers and metaservers. Then expects that `shoal meta check` passes on each
// metaserver's data directory, and that backups of all of them have the same transaction number and digest.
void ExpectEqualMetaservers(Cluster& cluster);

}  // namespace shoal::test
