#include <gtest/gtest.h>

#include "tests/support/in_process_cluster.h"
#include "tests/support/raw_client.h"

namespace shoal {
namespace {

// A client ignores a lease that it requested before it answered a recall. So the metaserver must not grant one to such
// a request: the client would lose its turn to use the inode.
TEST(LeaseTurns, ARequestThatCrossesARecallGetsNoLease) {
  test::InProcessCluster cluster;
  test::Raw holder(cluster.meta_address(), ClusterKey::ForTest()), rival(cluster.meta_address(), ClusterKey::ForTest());
  for (test::Raw* client : {&holder, &rival}) {
    pb::OpenSessionRequest open = client->Resumption();
    open.set_leases(true);
    client->session = client->Ask<pb::OpenSessionResponse>(pb::OPEN_SESSION, open).value().message.session();
  }
  pb::AcquireLeaseRequest request;
  request.set_inode(kRootInode.value);
  request.set_exclusive(true);
  const auto acquire = [&](test::Raw& client) {
    return client.Ask<pb::AcquireLeaseResponse>(pb::ACQUIRE_LEASE, request).value().message.attr().lease();
  };
  ASSERT_EQ(acquire(holder), 2u);

  pb::AcquireLeaseRequest again = request;
  again.mutable_caller()->set_session(holder.session);
  auto crossing = holder.AskAtNextRecall<pb::AcquireLeaseResponse>(pb::ACQUIRE_LEASE, again);
  EXPECT_EQ(acquire(rival), 2u);
  EXPECT_EQ(crossing.get().attr().lease(), 0u);
  EXPECT_EQ(acquire(holder), 2u);
}

}  // namespace
}  // namespace shoal
