// A test fixture that plays the metaserver's role: it orders chunkservers to erasure-code one chunk, rebuild its parts,
// and turn it back into replicas.
#pragma once

#include "chunkserver/replica/layout.h"
#include "common/erasure/stripe.h"
#include "tests/unit/chunkserver/cluster.h"

namespace shoal::test {

template <typename T>
ErrorCode OutcomeOf(const Result<T>& result) {
  return result ? ErrorCode::kOk : result.error().code;
}

// A cluster of three chunkservers with one chunk, kChunk. When Code erasure-codes it, part p goes to chunkserver p % 3.
class CodedTest : public ClusterTest {
 protected:
  static constexpr uint64_t kChunk = 7;
  using Runs = std::vector<std::pair<uint32_t, uint32_t>>;  // ranges of blocks, each as (first block, count)

  CodedTest() : ClusterTest(3, {}, 64 << 10) {}

  // Writes random data to these blocks on chunkservers 0 and 1, freezes both replicas against further writes, and
  // describes them in replicas_.
  void Store(const Runs& runs);
  pb::Replica Place(size_t member, uint64_t instance, uint32_t part) const;
  // Returns an order to build a part of the k+m code `shape`, or by default a replica, from `source`. The result gets a
  // new instance number and the source's version plus one.
  pb::BuildRequest BuildRequest(const pb::Extent& source, Shape shape = {}, uint32_t part = 0);
  // Returns an order to rebuild a part of the coded chunk `source`, under the same version and with the digest that
  // Code recorded for that part.
  pb::BuildRequest RebuildRequest(const pb::Extent& source, uint32_t part);
  Result<pb::BuildResponse> Build(size_t member, const pb::BuildRequest& request);
  // Builds all parts of the k+m code `shape` from `source`, and checks each against the expected bytes. Returns the
  // coded chunk's description.
  pb::Extent Code(const pb::Extent& source, Shape shape);
  static pb::Extent Without(pb::Extent source, const std::set<uint32_t>& parts);

  static pb::ReadChunkRequest ReadRequest(const pb::BuildRequest& built, uint32_t first, uint32_t count);
  // Checks that chunkserver `member` serves the expected bytes and holes for the replica or part that `built` has
  // ordered. The blocks in `unreadable` must instead come with a checksum that doesn't match.
  testing::AssertionResult Holds(size_t member, const pb::BuildRequest& built,
                                 const std::set<uint32_t>& unreadable = {});
  static std::string FileOf(uint64_t instance);
  void Damage(const pb::Extent& coded, uint32_t part, uint32_t block);
  bool LeftNothing(size_t member, const pb::BuildRequest& request);

  pb::Extent replicas_;
  std::map<uint32_t, uint64_t> digests_;  // by part number: the digests of the parts from the latest call of Code

 private:
  using Blocks = std::map<uint32_t, std::string>;  // the bytes of each block, by block number; holes have no entry
  Blocks ModelOf(const pb::BuildRequest& built) const;

  Blocks written_;
  pb::Coding table_;
  uint64_t instance_ = 1000;
};

}  // namespace shoal::test
