// Tests that BUILD, the request that makes a chunkserver compute an erasure-coded part or a replica, never stores wrong
// bytes when its inputs are swapped, stale, zeroed or have flipped bits.
#include "chunkserver/replica/parity.h"
#include "common/base/checksum.h"
#include "tests/support/seed.h"
#include "tests/unit/chunkserver/coded.h"

namespace shoal::test {
namespace {

// Corrupts `bytes` in a random way: rotates its blocks, replaces it with `stale`, zeroes a block, or flips a bit.
// Requires at least two blocks, and `stale` of the same length.
void Spoil(std::string& bytes, const std::string& stale, std::mt19937_64& random) {
  switch (random() % 4) {
    case 0: std::rotate(bytes.begin(), bytes.begin() + kBlockSize, bytes.end()); break;
    case 1: bytes = stale; break;
    case 2: bytes.replace(random() % (bytes.size() / kBlockSize) * kBlockSize, kBlockSize, kBlockSize, '\0'); break;
    default: bytes[random() % bytes.size()] ^= 0x10; break;
  }
}

std::vector<uint64_t> ChecksumsOfBlocks(std::string_view bytes) {
  std::vector<uint64_t> checksums;
  for (size_t at = 0; at < bytes.size(); at += kBlockSize) {
    const std::string_view block = bytes.substr(at, kBlockSize);
    checksums.push_back(block.find_first_not_of('\0') == block.npos ? 0 : BlockChecksum(block.data(), kBlockSize));
  }
  return checksums;
}

TEST(Parity, IsRefusedForEveryWrongInput) {
  std::mt19937_64 random(TestSeed());
  constexpr size_t kInput = 2 * kBlockSize;
  const std::string stale = RandomBytes(kInput, 0);
  for (uint32_t k : kDataWidths) {
    const std::string chunk = RandomBytes(k * kInput, k);
    const std::vector<uint64_t> table = ChecksumsOfBlocks(chunk);
    pb::Coding coding;
    coding.set_matrix(kCauchyMatrix);
    coding.set_k(k);
    coding.set_m(3);
    coding.set_blocks(2 * k);
    std::vector<Buffer> right;
    for (uint32_t i = 0; i < k; ++i) right.push_back(Buffer::CopyOf(chunk.substr(i * kInput, kInput)));
    for (uint32_t round = 0; round < 200; ++round) {
      const PartRange rows{k + 1 + round % 3, 0, 2};
      ASSERT_TRUE(MakeParity(*Stripe::Of(coding), rows, table, right, {}));
      std::vector<Buffer> wrong = right;
      const size_t input = random() % k;
      std::string bytes(right[input].view());
      Spoil(bytes, stale, random);
      if (round % 5 == 0) {
        wrong[input].swap(wrong[(input + 1) % k]);
      } else {
        wrong[input] = Buffer::CopyOf(bytes);
      }
      ASSERT_FALSE(MakeParity(*Stripe::Of(coding), rows, table, wrong, {}));
    }
  }
}

// Runs a fake chunkserver that can replace real ones as a source of data. It usually answers with corrupted bytes, and
// always with checksums that match what it sends.
class WrongSourcesTest : public CodedTest {
 protected:
  static constexpr uint32_t kBlocks = 24;

  WrongSourcesTest() {
    identity_.key = ClusterKey::ForTest();
    identity_.role = pb::ROLE_CHUNKSERVER;
    identity_.name = "wrong";
    methods_.On(pb::READ_CHUNK, [this](Request request) { AnswerRead(request); });
    methods_.On(pb::READ_TABLE, [this](Request request) { AnswerTable(request); });
    wrong_loop_.Start();
    EXPECT_TRUE(wrong_.Listen({"127.0.0.1", 0}));
  }
  ~WrongSourcesTest() override {
    wrong_.Stop();
    wrong_loop_.Stop();
  }
  // Points `place` at the fake chunkserver. Also changes the instance id, because a server that stores that instance
  // would read its local copy instead.
  void StandIn(pb::Replica* place) {
    place->set_address("127.0.0.1:" + std::to_string(wrong_.port()));
    place->set_instance(place->instance() + kStandIn);
  }

 private:
  static constexpr uint64_t kStandIn = uint64_t{1} << 32;
  std::string Spoilt(uint64_t instance, uint32_t part) {
    std::string bytes = members_[part ? part % 3 : instance - kStandIn - 100].files->Content(
        FileOf(instance - kStandIn), kDataOffset, size_t{kBlocks} * kBlockSize);
    const std::string stale = std::exchange(last_, bytes);
    if (random_() % 4 != 0) Spoil(bytes, stale, random_);
    return bytes;
  }
  void AnswerRead(Request& request) {
    pb::ReadChunkRequest read;
    ASSERT_TRUE(request.Parse(read));
    const std::string bytes = Spoilt(read.instance(), read.part()).substr(read.offset(), read.length());
    pb::ReadChunkResponse response;
    for (uint64_t checksum : ChecksumsOfBlocks(bytes)) response.add_checksums(checksum);
    request.Answer(response, {Buffer::CopyOf(bytes)});
  }
  void AnswerTable(Request& request) {
    pb::ReadTableRequest read;
    ASSERT_TRUE(request.Parse(read));
    std::vector<uint64_t> table = ChecksumsOfBlocks(Spoilt(read.instance(), read.part()));
    table.resize(kBlocksPerChunk);
    request.Answer(pb::ReadTableResponse(),
                   {Buffer::CopyOf({reinterpret_cast<const char*>(table.data()), table.size() * sizeof(uint64_t)})});
  }

  std::mt19937_64 random_{TestSeed()};
  std::string last_ = RandomBytes(size_t{kBlocks} * kBlockSize, 99);
  EventLoop wrong_loop_{"wrong"};
  RpcContext identity_;
  Dispatcher methods_;
  RpcServer wrong_{{&wrong_loop_}, identity_, methods_};
};

TEST_F(WrongSourcesTest, FewAreOutvotedAndManyGiveAnError) {
  Store({{0, 10}, {11, kBlocks - 12}});
  const pb::Extent coded = Code(replicas_, {3, 2});
  std::mt19937_64 random(TestSeed());
  for (int round = 0; round < (std::getenv("SHOAL_LONG") ? 2000 : 160); ++round) {
    const auto part = static_cast<uint32_t>(1 + random() % 5);
    pb::BuildRequest request = round % 4 == 0   ? BuildRequest(replicas_, {3, 2}, part)
                               : round % 4 == 1 ? BuildRequest(coded, {4, 1}, part)
                               : round % 4 == 2 ? BuildRequest(coded)
                                                : RebuildRequest(coded, part);
    if (random() % 2) request.clear_digest();
    pb::Extent& source = *request.mutable_source();
    int wrong = 0;
    for (pb::Replica& place : source.has_coding() ? *source.mutable_parts() : *source.mutable_replicas()) {
      if (random() % 2) continue;
      StandIn(&place);
      ++wrong;
    }
    const Result<pb::BuildResponse> built = Build(2, request);
    if (built) {
      ASSERT_TRUE(Holds(2, request)) << "round " << round;
    } else {
      ASSERT_GT(wrong, source.has_coding() ? 2 : 1) << "round " << round << ": " << ToString(built.error());
      ASSERT_TRUE(LeftNothing(2, request));
    }
  }
}

}  // namespace
}  // namespace shoal::test
