// ChunkLocations: where the chunks of one file are.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/base/ids.h"
#include "common/erasure/stripe.h"

namespace shoal::client {

// Where one replica or part is. A plain value.
struct ReplicaPlace {
  ServerId server;
  InstanceId instance;
  std::string address;  // empty: the server is not known to live
  bool live = false;
  std::string proof;  // of that address, for a client with a key of its own
  uint32_t part = 0;
};

// Where the parts of a coded chunk are. A plain value.
struct CodedPlaces {
  Result<Stripe> stripe;            // an error: this client can't read it
  std::vector<ReplicaPlace> parts;  // all of them, from part 1 on; a missing one has no server
};

// What the metaserver said of one chunk of a file. Immutable once shared.
struct Location {
  ChunkId chunk;  // none: a hole
  ChunkVersion version;
  bool written = false;                // false: its content is zeros
  uint64_t lease = 0;                  // of our write grant; 0: none
  std::optional<uint32_t> blocks = 0;  // that have data, as the metaserver counts them; nothing: it does not know
  std::vector<ReplicaPlace> replicas;
  std::shared_ptr<const CodedPlaces> coded;  // not null: it has neither replicas nor a grant
  bool unleased = false;                     // it came while this client had no lease, so no recall ends it
  // That chunkservers want to see of a client with a key of its own.
  std::string pass, write_pass;
};
using LocationPtr = std::shared_ptr<const Location>;
using Locations = std::map<uint64_t, LocationPtr>;  // by index of the chunk

// The same place without the write grant.
LocationPtr WithoutGrant(const Location& location);

// A cache that the Locator fills. A write grant stays until the metaserver takes it back: answers about the same
// version that don't mention it leave it in place. Owner: the file's InodeState; lives on the engine's loop. No errors.
class ChunkLocations {
 public:
  ChunkLocations() = default;
  // `kept`: from the last time that the file was open (LeaseBook).
  explicit ChunkLocations(Locations kept) : chunks_(std::move(kept)) {}

  // Null: not known. A hole is a location without a chunk.
  LocationPtr Find(uint64_t index) const;
  // Whether there is a grant for that chunk, at that version.
  bool HasGrantOf(uint64_t index, const Location& location) const;
  // Whether every chunk of a file of this size is known.
  bool Cover(uint64_t size) const;
  // Whether the metaserver has said anything since this was made.
  bool refreshed() const { return refreshed_; }

  // The metaserver's answer about one chunk. Gives what is known now.
  LocationPtr Put(uint64_t index, std::shared_ptr<Location> told);
  // Chunks that an answer did not mention are holes: those without a grant, or only those of which nothing is known.
  void SetHoles(uint64_t first, uint64_t count);
  void FillHoles(uint64_t count);
  // This client has written to the chunk: it has data, though the metaserver does not know yet.
  void MarkWritten(uint64_t index, const Location& location);
  // The metaserver was told how many of its blocks have data.
  void CountBlocks(uint64_t index, ChunkId chunk, uint32_t blocks);

  // Replaces what is known, to have the grant asked for again.
  void DropGrant(uint64_t index, const Location& location) { chunks_[index] = WithoutGrant(location); }
  void DropGrants();
  // What is asked for again: one chunk, chunks [first, last], all that others may have moved, more than is worth its
  // memory, everything.
  void Forget(uint64_t index) { chunks_.erase(index); }
  void Forget(uint64_t first, uint64_t last);
  void ForgetUngranted();
  void Trim();
  void Clear() { chunks_.clear(); }
  Locations Take() { return std::move(chunks_); }

 private:
  static constexpr size_t kMaxKnown = 16384;  // 1 TiB of data
  Locations chunks_;
  bool refreshed_ = false;
};

}  // namespace shoal::client
