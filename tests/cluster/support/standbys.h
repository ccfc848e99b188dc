// What tests do to the metaservers of a cluster with standbys. Failures fail the test.
#pragma once

#include <string>
#include <vector>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {

// Whether the package etcd-server is installed.
bool HasEtcd();

// The name of the one that serves, as soon as one does.
std::string PrimaryOf(const Cluster& cluster);
// The names of the others.
std::vector<std::string> StandbysOf(const Cluster& cluster);
// Its shoal-etcd, and that one's directory: "etcd-2" for "metaserver-2".
std::string EtcdOf(const std::string& metaserver);
// The metaserver beside the etcd that leads; "" if none does.
std::string EtcdLeaderOf(const Cluster& cluster);

// Starts one that does not run with its configuration, and returns when it is ready. `before`: the program, or
// /usr/bin/env with variables and the program; empty: shoal-metaserver. With `join` its data is deleted first.
Outcome StartMetaserver(const Cluster& cluster, const std::string& name, bool join = false,
                        std::vector<std::string> before = {});
// SIGTERM; returns when it has ended.
void StopServer(const Cluster& cluster, const std::string& name);

// Unmounts and ends everything; then `meta check` is clean on each, and all give the same backup.
void ExpectEqualMetaservers(Cluster& cluster);

}  // namespace shoal::test
