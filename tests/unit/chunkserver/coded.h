// A chunk that tests code, thaw and rebuild on a ClusterTest's members, as a metaserver would.
#pragma once

#include "chunkserver/replica/layout.h"
#include "common/erasure/stripe.h"
#include "tests/unit/chunkserver/cluster.h"

namespace shoal::test {

template <typename T>
ErrorCode OutcomeOf(const Result<T>& result) {
  return result ? ErrorCode::kOk : result.error().code;
}

// Part p lies on member p % 3.
class CodedTest : public ClusterTest {
 protected:
  static constexpr uint64_t kChunk = 7;
  using Runs = std::vector<std::pair<uint32_t, uint32_t>>;  // first block, count

  CodedTest() : ClusterTest(3, {}, 64 << 10) {}

  // Writes these blocks to members 0 and 1, and freezes them: replicas_.
  void Store(const Runs& runs);
  pb::Replica Place(size_t member, uint64_t instance, uint32_t part) const;
  // For a new instance, under the next version.
  pb::BuildRequest BuildRequest(const pb::Extent& source, Shape shape = {}, uint32_t part = 0);
  // For one of the source's parts, with its version and digest.
  pb::BuildRequest RebuildRequest(const pb::Extent& source, uint32_t part);
  Result<pb::BuildResponse> Build(size_t member, const pb::BuildRequest& request);
  // Builds all parts, and compares them with the model.
  pb::Extent Code(const pb::Extent& source, Shape shape);
  static pb::Extent Without(pb::Extent source, const std::set<uint32_t>& parts);

  static pb::ReadChunkRequest ReadRequest(const pb::BuildRequest& built, uint32_t first, uint32_t count);
  // Whether the member serves the model's bytes and holes for it, and nothing that matches for `unreadable` blocks.
  testing::AssertionResult Holds(size_t member, const pb::BuildRequest& built,
                                 const std::set<uint32_t>& unreadable = {});
  static std::string FileOf(uint64_t instance);
  void Damage(const pb::Extent& coded, uint32_t part, uint32_t block);
  bool LeftNothing(size_t member, const pb::BuildRequest& request);

  pb::Extent replicas_;
  std::map<uint32_t, uint64_t> digests_;  // of the parts that Code made last

 private:
  using Blocks = std::map<uint32_t, std::string>;  // without holes
  Blocks ModelOf(const pb::BuildRequest& built) const;

  Blocks written_;
  pb::Coding table_;
  uint64_t instance_ = 1000;
};

}  // namespace shoal::test
