#include "tests/unit/chunkserver/coded.h"

#include "common/base/checksum.h"
#include "common/erasure/codec.h"

namespace shoal::test {

void CodedTest::Store(const Runs& runs) {
  for (const auto& [first, count] : runs) {
    const std::string bytes = RandomBytes(size_t{count} * kBlockSize, first);
    ASSERT_TRUE(Write({0, 1}, kChunk, first * kBlockSize, bytes, true, true));
    for (uint32_t i = 0; i < count; ++i) written_[first + i] = bytes.substr(size_t{i} * kBlockSize, kBlockSize);
  }
  replicas_.set_chunk(kChunk);
  replicas_.set_version(version_);
  for (size_t member : {0, 1}) {
    pb::FreezeReplicaRequest freeze;
    freeze.set_chunk(kChunk);
    freeze.set_version(version_);
    freeze.set_instance(100 + member);
    freeze.set_lease(lease_ + 1);
    freeze.set_for_coding(true);
    auto frozen = Order<pb::FreezeReplicaResponse>(member, pb::FREEZE_REPLICA, freeze);
    ASSERT_TRUE(frozen);
    table_ = frozen->message.table();
    EXPECT_EQ(table_.blocks(), written_.rbegin()->first + 1);
    *replicas_.add_replicas() = Place(member, 100 + member, 0);
  }
}

pb::Replica CodedTest::Place(size_t member, uint64_t instance, uint32_t part) const {
  pb::Replica place;
  place.set_instance(instance);
  place.set_part(part);
  place.set_name(members_[member].name);
  place.set_address("127.0.0.1:" + std::to_string(members_[member].port));
  place.set_live(true);
  return place;
}

pb::BuildRequest CodedTest::BuildRequest(const pb::Extent& source, Shape shape, uint32_t part) {
  pb::BuildRequest request;
  request.set_chunk(kChunk);
  request.set_version(source.version() + 1);
  request.set_instance(++instance_);
  request.set_part(part);
  *request.mutable_source() = source;
  if (!shape) return request;
  pb::Coding& coding = *request.mutable_coding() = table_;
  coding.set_matrix(kCauchyMatrix);
  coding.set_k(shape.k);
  coding.set_m(shape.m);
  return request;
}

pb::BuildRequest CodedTest::RebuildRequest(const pb::Extent& source, uint32_t part) {
  pb::BuildRequest request = BuildRequest(source, Shape::Of(source.coding()), part);
  request.set_version(source.version());
  request.set_digest(digests_[part]);
  request.set_background(true);
  return request;
}

Result<pb::BuildResponse> CodedTest::Build(size_t member, const pb::BuildRequest& request) {
  TRY_ASSIGN(auto built, Order<pb::BuildResponse>(member, pb::BUILD, request));
  return built.message;
}

pb::Extent CodedTest::Code(const pb::Extent& source, Shape shape) {
  pb::Extent coded;
  coded.set_chunk(kChunk);
  coded.set_version(source.version() + 1);
  for (uint32_t part = 1; part <= shape.parts(); ++part) {
    const pb::BuildRequest request = BuildRequest(source, shape, part);
    const Result<pb::BuildResponse> built = Build(part % 3, request);
    EXPECT_TRUE(built) << ToString(built.error());
    EXPECT_TRUE(Holds(part % 3, request)) << "part " << part << " of " << shape.ToString();
    digests_[part] = built ? built->digest() : 0;
    *coded.mutable_coding() = request.coding();
    *coded.add_parts() = Place(part % 3, request.instance(), part);
  }
  return coded;
}

pb::Extent CodedTest::Without(pb::Extent source, const std::set<uint32_t>& parts) {
  for (int i = source.parts_size() - 1; i >= 0; --i) {
    if (parts.contains(source.parts(i).part())) source.mutable_parts()->DeleteSubrange(i, 1);
  }
  return source;
}

CodedTest::Blocks CodedTest::ModelOf(const pb::BuildRequest& built) const {
  if (built.part() == 0) return written_;
  const uint32_t k = built.coding().k(), rows = (table_.blocks() + k - 1) / k;
  const std::string zeros(kBlockSize, '\0');
  Blocks model;
  std::vector<uint64_t> table(kBlocksPerChunk);
  for (const auto& [block, bytes] : written_) {
    table[block] = BlockChecksum(bytes.data(), kBlockSize);
    if (built.part() > k || block / rows + 1 == built.part()) model[block % rows] = bytes;
  }
  if (built.part() <= k) return model;
  const Codec codec = Codec::ForParity(Shape::Of(built.coding()), built.part());
  for (auto& [row, bytes] : model) {
    std::vector<const uint8_t*> inputs;
    for (uint32_t block = row; block < k * rows; block += rows)
      inputs.push_back(
          reinterpret_cast<const uint8_t*>((written_.contains(block) ? written_.at(block) : zeros).data()));
    codec.Compute(inputs, {reinterpret_cast<uint8_t*>(bytes.data()), kBlockSize});
  }
  for (uint32_t entry = 0; entry < table_.blocks(); entry += 512)
    model[rows + entry / 512].assign(reinterpret_cast<const char*>(&table[entry]), kBlockSize);
  return model;
}

pb::ReadChunkRequest CodedTest::ReadRequest(const pb::BuildRequest& built, uint32_t first, uint32_t count) {
  pb::ReadChunkRequest read;
  read.set_chunk(built.chunk());
  read.set_version(built.version());
  read.set_instance(built.instance());
  read.set_part(built.part());
  read.set_offset(first * kBlockSize);
  read.set_length(count * kBlockSize);
  return read;
}

testing::AssertionResult CodedTest::Holds(size_t member, const pb::BuildRequest& built,
                                          const std::set<uint32_t>& unreadable) {
  constexpr uint32_t kAtOnce = 64;
  const Blocks model = ModelOf(built);
  std::set<uint32_t> firsts{0};
  for (const auto& [block, bytes] : model) firsts.insert(block / kAtOnce * kAtOnce);
  for (uint32_t first : firsts) {
    auto read = Call<pb::ReadChunkResponse>(member, pb::READ_CHUNK, ReadRequest(built, first, kAtOnce));
    if (!read) return testing::AssertionFailure() << ToString(read.error());
    for (uint32_t i = 0; i < kAtOnce; ++i) {
      const std::string_view bytes = read->payload.view().substr(size_t{i} * kBlockSize, kBlockSize);
      const uint64_t checksum = read->message.checksums(static_cast<int>(i));
      const bool matches = checksum != 0 && checksum == BlockChecksum(bytes.data(), kBlockSize);
      const bool right = unreadable.contains(first + i) ? checksum != 0 && !matches
                         : model.contains(first + i)    ? matches && bytes == model.at(first + i)
                                                        : checksum == 0;
      if (!right) return testing::AssertionFailure() << "block " << first + i << " is wrong";
    }
  }
  return testing::AssertionSuccess();
}

std::string CodedTest::FileOf(uint64_t instance) {
  return "/data/chunks/07/" + ReplicaFileName(ChunkId{kChunk}, InstanceId{instance});
}

void CodedTest::Damage(const pb::Extent& coded, uint32_t part, uint32_t block) {
  members_[part % 3].files->FlipBit(FileOf(coded.parts(static_cast<int>(part - 1)).instance()),
                                    kDataOffset + uint64_t{block} * kBlockSize + 5);
}

bool CodedTest::LeftNothing(size_t member, const pb::BuildRequest& request) {
  FakeFiles& files = *members_[member].files;
  auto hold = files.Hold();
  return files.List("/data/tmp")->empty() && !*files.Exists(FileOf(request.instance()));
}

}  // namespace shoal::test
