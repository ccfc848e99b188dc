// Tests the ORDERS request, a batch of the metaserver's orders to a chunkserver: how many syncs a batch takes, what is
// durable when it is answered, and that its orders succeed or fail independently.
#include "chunkserver/disk/slot.h"
#include "tests/unit/chunkserver/cluster.h"

namespace shoal {
namespace {

class BatchTest : public test::ClusterTest {
 protected:
  BatchTest() : ClusterTest(3, {}, kMaxPackedBytes) {}

  static std::string BytesOf(uint64_t chunk) { return test::RandomBytes(kBlockSize, chunk); }
  // Writes one block to each of the chunks 1 to `count`, on chunkserver 0.
  void Fill(uint64_t count) {
    for (uint64_t chunk = 1; chunk <= count; ++chunk) ASSERT_TRUE(Write({0}, chunk, 0, BytesOf(chunk)));
  }
  Orders Copies(uint64_t count) {
    Orders orders;
    for (uint64_t chunk = 1; chunk <= count; ++chunk)
      orders.emplace_back(pb::REPLICATE, CopyRequest(1, 0, chunk).SerializeAsString());
    return orders;
  }
  Orders Raises(size_t member, uint64_t count) {
    Orders orders;
    for (uint64_t chunk = 1; chunk <= count; ++chunk)
      orders.emplace_back(pb::SET_VERSION, RaiseRequest(member, chunk, 2, 2).SerializeAsString());
    return orders;
  }
  // Sends the orders to chunkserver `member` as one batch, and expects all to succeed. Returns how many disk syncs that
  // took.
  uint64_t Carry(size_t member, const Orders& orders) {
    const uint64_t before = members_[member].files->syncs();
    for (const auto& answer : Batch(member, orders)) EXPECT_TRUE(answer) << ToString(answer.error());
    return members_[member].files->syncs() - before;
  }
  // Returns the version of each packed replica that chunkserver `member` would still have after a power cut now. Also
  // checks the replicas' data.
  std::vector<uint32_t> DurableVersions(size_t member) {
    const auto left = members_[member].files->AfterPowerCut();
    std::vector<uint32_t> versions;
    for (const test::Packed& packed : test::PackedIn(*left, "/data")) {
      versions.push_back(packed.slot.version);
      EXPECT_TRUE(left->Content(packed.path, packed.data_offset(), kBlockSize) == BytesOf(packed.slot.chunk));
    }
    return versions;
  }
};

TEST_F(BatchTest, OrdersShareSyncsAndAreDurableWhenAnswered) {
  constexpr uint64_t kChunks = 256;
  Fill(kChunks);
  uint64_t syncs = Carry(1, Copies(kChunks));
  EXPECT_EQ(DurableVersions(1), std::vector<uint32_t>(kChunks, 1));
  for (const size_t member : {0U, 1U}) {
    syncs += Carry(member, Raises(member, kChunks));
    EXPECT_EQ(DurableVersions(member), std::vector<uint32_t>(kChunks, 2));
  }
  TIMED(EXPECT_LE(syncs, kChunks / 4));

  Orders drops;
  for (uint64_t chunk = 1; chunk <= kChunks; ++chunk) {
    pb::DropReplicaRequest drop;
    drop.set_chunk(chunk);
    drop.set_instance(100);
    drops.emplace_back(pb::DROP_REPLICA, drop.SerializeAsString());
  }
  Carry(0, drops);
  EXPECT_TRUE(DurableVersions(0).empty());
}

TEST_F(BatchTest, AFailedSyncFailsEveryOrderThatSharesIt) {
  Fill(8);
  Carry(1, Copies(8));
  members_[1].files->fails = [](const std::string& call, const std::string& path) {
    return call == "sync" && path.starts_with("/data/packs/") ? EIO : 0;
  };
  for (const auto& answer : Batch(1, Raises(1, 8))) EXPECT_FALSE(answer);
}

TEST_F(BatchTest, ASlowOrderHoldsUpNoOther) {
  Fill(3);
  pb::OrdersRequest request;
  for (uint64_t chunk = 1; chunk <= 3; ++chunk) {
    pb::ReplicateRequest copy = CopyRequest(1, 0, chunk);
    if (chunk == 1) copy.set_max_bytes_per_second(kBlockSize / 2);
    pb::OrdersRequest::Order* order = request.add_orders();
    order->set_id(chunk);
    order->set_method(pb::REPLICATE);
    order->set_request(copy.SerializeAsString());
  }
  std::map<uint64_t, int> answered_by;  // for each order id, the number of the ORDERS call that returned its answer
  for (int call = 0; answered_by.size() < 3; ++call) {
    const auto reply = Order<pb::OrdersResponse>(1, pb::ORDERS, std::exchange(request, {}));
    ASSERT_TRUE(reply && call < 300);
    for (const auto& answer : reply->message.answers()) {
      EXPECT_EQ(answer.status(), 0U);
      EXPECT_TRUE(answered_by.emplace(answer.id(), call).second);
    }
  }
  TIMED(EXPECT_LT(std::max(answered_by[2], answered_by[3]), answered_by[1]));
}

TEST_F(BatchTest, ACallThatWasGivenUpTakesNoAnswersOfTheNext) {
  Fill(2);
  const auto slow_batch = [this](uint64_t chunk) {
    pb::ReplicateRequest copy = CopyRequest(1, 0, chunk);
    copy.set_max_bytes_per_second(2 * kBlockSize);
    pb::OrdersRequest batch;
    pb::OrdersRequest::Order* order = batch.add_orders();
    order->set_id(chunk);
    order->set_method(pb::REPLICATE);
    order->set_request(copy.SerializeAsString());
    return batch;
  };
  const auto connection = meta_->ConnectionOf(members_[1].name);
  meta_->loop().Sync([&] { (void)connection->Call(pb::ORDERS, slow_batch(1), Payload(), 20s); });
  pb::OrdersRequest next = slow_batch(2);
  next.add_orders()->set_id(3);  // this order has no method, so it fails at once
  const auto reply = Order<pb::OrdersResponse>(1, pb::ORDERS, next);
  ASSERT_TRUE(reply);
  EXPECT_EQ(std::ranges::count(reply->message.answers(), uint64_t{3}, &pb::OrdersResponse::Answer::id), 1);
}

TEST_F(BatchTest, EachOrderHasItsOwnError) {
  Fill(1);
  Orders orders = Copies(2);
  orders.emplace_back(pb::SET_VERSION, "\xff");
  orders.emplace_back(pb::ORDERS, "");
  const auto answers = Batch(1, orders);
  EXPECT_TRUE(answers[0]);
  ASSERT_FALSE(answers[1] || answers[2] || answers[3]);
  EXPECT_EQ(answers[1].error().code, ErrorCode::kChainFailed);
  EXPECT_EQ(answers[2].error().code, ErrorCode::kBadMessage);
  EXPECT_EQ(answers[3].error().code, ErrorCode::kUnknownMethod);
  EXPECT_EQ(Batch(1, Copies(257))[0].error().code, ErrorCode::kTooLarge);
  EXPECT_EQ(Call<pb::OrdersResponse>(1, pb::ORDERS, pb::OrdersRequest()).error().code, ErrorCode::kNotPermitted);
}

TEST_F(BatchTest, CopiesSourcesWithHolesOrDamageAndLargeOnes) {
  const std::vector<uint32_t> offsets{3 * kBlockSize, 0, 2 * kMaxPackedBytes};
  Orders orders;
  for (uint64_t chunk = 1; chunk <= offsets.size(); ++chunk) {
    ASSERT_TRUE(Write({0, 2}, chunk, offsets[chunk - 1], BytesOf(chunk)));
    pb::ReplicateRequest copy = CopyRequest(1, 0, chunk);
    pb::Replica* other = copy.add_others();
    other->set_address("127.0.0.1:" + std::to_string(members_[2].port));
    other->set_instance(102);
    orders.emplace_back(pb::REPLICATE, copy.SerializeAsString());
  }
  FlipData(0, 2, 7);
  Carry(1, orders);
  for (uint64_t chunk = 1; chunk <= offsets.size(); ++chunk) {
    const uint32_t at = offsets[chunk - 1];
    EXPECT_TRUE(Read(1, chunk, 0, at + kBlockSize).value_or("") == std::string(at, '\0') + BytesOf(chunk)) << chunk;
  }
  EXPECT_EQ(Metric(1, "shoal_chunkserver_copied_bytes_total"), offsets.size() * kBlockSize);
  // The new copy has inherited its source's position in the sequence of writes, so it accepts the next write as part of
  // the chain.
  EXPECT_TRUE(Write({0, 2, 1}, 1, 0, "more", false));
}

// A source that hangs costs a timeout at each attempt, so a copy in a batch must not try a failing source more often
// than a single order does.
TEST_F(BatchTest, ASourceThatFailsIsAskedNoMoreOftenThanByASingleOrder) {
  ASSERT_TRUE(Write({0, 2}, 1, kMaxPackedBytes, BytesOf(1)));
  StopMember(0);
  Restart(0);
  const auto opens = std::make_shared<std::atomic<int>>(0);
  members_[0].files->fails = [opens, replica = PathOf(0, 1)](const std::string& call, const std::string& path) {
    if (call != "open to write" || path != replica) return 0;
    ++*opens;
    return EMFILE;
  };
  pb::ReplicateRequest copy = CopyRequest(1, 0, 1);
  EXPECT_FALSE(Order<pb::ReplicateResponse>(1, pb::REPLICATE, copy));
  const int single = opens->exchange(0);
  EXPECT_GT(single, 0);
  pb::Replica* other = copy.add_others();
  other->set_address("127.0.0.1:" + std::to_string(members_[2].port));
  other->set_instance(102);
  Carry(1, {{pb::REPLICATE, copy.SerializeAsString()}});
  EXPECT_EQ(*opens, single);
}

TEST_F(BatchTest, ATableIsTrimmedForThoseWhoAsk) {
  Fill(1);
  pb::ReadTableRequest request;
  request.set_chunk(1);
  request.set_version(1);
  EXPECT_EQ(Call<pb::ReadTableResponse>(0, pb::READ_TABLE, request)->payload.size(), kBlocksPerChunk * 8);
  request.set_trim(true);
  EXPECT_EQ(Call<pb::ReadTableResponse>(0, pb::READ_TABLE, request)->payload.size(), 8U);
}

TEST_F(BatchTest, OnlyAReplicaThatDiffersAsksTheSource) {
  ASSERT_TRUE(Write({0, 1, 2}, 1, 0, "first"));
  ASSERT_TRUE(Write({0, 1}, 1, 0, "later", false));
  in_batches_ = true;
  pb::SetVersionRequest source = RaiseRequest(0, 1, 2, 2);
  source.set_want_digest(true);
  const auto raised = Order<pb::SetVersionResponse>(0, pb::SET_VERSION, source);
  ASSERT_TRUE(raised);
  for (const size_t member : {2U, 1U}) {
    if (member == 1) StopMember(0);
    pb::SetVersionRequest raise = RaiseRequest(member, 1, 2, 2, 0);
    raise.set_source_digest(raised->message.digest());
    ASSERT_TRUE(Order<pb::SetVersionResponse>(member, pb::SET_VERSION, raise));
  }
  version_ = 2;
  for (const size_t member : {1U, 2U}) EXPECT_EQ(Read(member, 1, 0, 5).value_or(""), "later");
}

}  // namespace
}  // namespace shoal
