// What is left after a power cut is opened with the code that serves, and recovered as the metaserver does it.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "tests/unit/chunkserver/cluster.h"
#include "tests/unit/chunkserver/power_cut.h"

namespace shoal::test {

// Opens what is left of one member alone, as a chunkserver does, and compares; "": nothing is wrong. Changes the files.
std::string CheckMember(FakeFiles& files, size_t member, const ChunkImage& image);

// Members whose chunks are recovered in the metaserver's steps (metaserver/recovery/recovery.cc). Instances are 100 +
// member.
class RecoveringCluster : public ClusterTest {
 public:
  void TestBody() override {}

 protected:
  using ClusterTest::ClusterTest;

  // How a recovery went for one member.
  struct Outcome {
    size_t member;
    pb::FreezeReplicaResponse frozen;
    Error error;  // why it was left out
    bool raised = false;
    auto Rank() const {
      return std::tuple(frozen.version(), !frozen.in_doubt(), !frozen.rebooted(), !frozen.damaged(), frozen.known(),
                        frozen.applied());
    }
  };
  // One attempt. `version`: the committed one; `to`: the next. `raised` is told of each member that has it.
  std::vector<Outcome> Recover(uint64_t chunk, const std::vector<size_t>& chain, uint32_t version, uint32_t to,
                               uint64_t lease, const std::function<void(size_t member)>& raised);
  // The windows, verified.
  Result<std::string> ReadWindows(size_t member, uint64_t chunk);

 private:
  pb::SetVersionRequest RaiseAmong(const std::vector<Outcome>& all, const Outcome& one, const Outcome* source,
                                   uint64_t chunk, uint32_t to, uint64_t lease);
};

// All members of an image come back. Changes its files.
class Returned : public RecoveringCluster {
 public:
  // `recorder`: takes images of this, which are of another power cut; null: none.
  Returned(ChunkImage& image, ChunkRecorder* recorder);
  ~Returned() override;

  // Recovers and compares all chunks. What is wrong; "": nothing.
  std::string Check();

 private:
  std::string CheckChunk(uint64_t chunk, const Promise& promise);
  std::string Compare(uint64_t chunk, const Promise& promise, const std::vector<Outcome>& outcomes);

  const Promises promises_;
  ChunkImage& image_;
  ChunkRecorder* recorder_;
  uint64_t lease_given_ = 1'000'000;
};

}  // namespace shoal::test
