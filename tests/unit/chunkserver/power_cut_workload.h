// A chain of chunkservers under a workload, with images of power cuts taken and checked on the way.
#pragma once

#include <memory>
#include <random>
#include <string>
#include <vector>

#include "tests/unit/chunkserver/power_cut_check.h"

namespace shoal::test {

// Owner: a test, its thread. Ends with the first violation.
class CutWorkload : public RecoveringCluster {
 public:
  // As ChunkRecorder. `packed`: replicas begin small, in packs, and most stay there for a while.
  CutWorkload(uint64_t seed, int one, int all, const std::string& leave_out = "", bool packed = false);
  ~CutWorkload() override;

  void Work(int operations);
  // What was wrong first; "": nothing.
  const std::string& violation() const { return violation_; }
  uint64_t images() const { return images_; }
  uint64_t whole_images() const { return whole_images_; }
  uint64_t second_images() const { return second_images_; }
  const ChunkRecorder& recorder() const { return *recorder_; }

 private:
  struct Chunk {
    uint64_t id;
    uint32_t version = 1;
    uint64_t lease = 1;
    std::vector<size_t> chain;  // head first
    std::vector<size_t> used;   // members that ever had a replica: instances are not given twice
    bool made = false;
    Content content = std::make_shared<std::string>(kContentBytes, '\0');
  };

  CutWorkload(std::unique_ptr<ChunkRecorder> recorder, uint64_t seed, bool packed);
  void Change(const Chunk& chunk, std::vector<size_t> members, const std::function<void(Promise&)>& change);
  void Operation();
  void NewChunk();
  pb::WriteChunkRequest AnyWrite(const Chunk& chunk, std::string* bytes, Content* after);
  void BeginWrite(const Chunk& chunk, const Content& after);
  void WriteTo(Chunk& chunk);
  void WriteToSome(Chunk& chunk);
  void SyncOf(Chunk& chunk);
  void RecoverOne(Chunk& chunk, std::vector<size_t> chain);
  void CopyOf(Chunk& chunk);
  void CopyAllTo(size_t member);
  void NoteCopy(Chunk& chunk, size_t member);
  void UseBatches(bool use);
  void DropOf(Chunk& chunk);
  void Damage(Chunk& chunk);
  void End(size_t member, int how);
  void EndAny();
  void CheckImages();
  std::string CheckWhole(ChunkImage& image);
  void Expect(const Status& status, const std::string& what);
  void Violated(std::string what) {
    if (violation_.empty()) violation_ = std::move(what);
  }

  std::unique_ptr<ChunkRecorder> recorder_;
  std::mt19937_64 random_;
  std::vector<Chunk> chunks_;
  std::string violation_;
  uint64_t images_ = 0, whole_images_ = 0, second_images_ = 0, next_chunk_ = 0, leases_ = 0;
};

}  // namespace shoal::test
