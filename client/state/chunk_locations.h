// ChunkLocations: caches which chunkservers store the chunks of one file.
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

// The location of one replica, or of one part of an erasure-coded chunk.
struct ReplicaPlace {
  ServerId server;
  InstanceId instance;
  std::string address;  // empty if the server is not known to be alive
  bool live = false;
  // A token from the metaserver that certifies `address` as a chunkserver's. A client whose key has limited rights must
  // present it to make another chunkserver copy from this replica.
  std::string proof;
  uint32_t part = 0;
};

// The locations of the parts of an erasure-coded chunk.
struct CodedPlaces {
  Result<Stripe> stripe;            // the coding layout, or an error if this client can't decode it
  std::vector<ReplicaPlace> parts;  // all parts, starting with part 1; a missing part has no server
};

// The metaserver's description of one chunk of a file. Immutable once shared.
struct Location {
  ChunkId chunk;  // null for a hole
  ChunkVersion version;
  bool written = false;                // if false, the chunk reads as zeros
  uint64_t lease = 0;                  // fencing token of this client's permission to write the chunk; 0 if it has none
  std::optional<uint32_t> blocks = 0;  // the metaserver's count of blocks with data; unset if unknown
  std::vector<ReplicaPlace> replicas;
  // Set if the chunk is erasure-coded. It then has no `replicas`, and no permission to write (`lease` is 0).
  std::shared_ptr<const CodedPlaces> coded;
  // Fetched while the client had no lease on the file, so the metaserver won't tell it when this becomes outdated.
  bool unleased = false;
  // Tokens that authorize reading (`pass`) and writing (`write_pass`) the chunk. Chunkservers demand them from a client
  // whose key has limited rights.
  std::string pass, write_pass;
};
using LocationPtr = std::shared_ptr<const Location>;
using Locations = std::map<uint64_t, LocationPtr>;  // keyed by the chunk's index in the file

// Returns a copy of `location` without the permission to write (`lease` is 0).
LocationPtr WithoutGrant(const Location& location);

// Caches the chunk locations of one file; the Locator fills it. A write grant (the permission to write a chunk) lasts
// until the metaserver revokes it, so a reply about the same chunk version that does not mention the grant leaves it in
// place. Owner: the file's InodeState; used on the engine's event loop.
class ChunkLocations {
 public:
  ChunkLocations() = default;
  // Starts with the locations that LeaseBook kept from the last time that the file was open.
  explicit ChunkLocations(Locations kept) : chunks_(std::move(kept)) {}

  // Returns the location of chunk `index`, or null if it is not cached. A hole has a location with a null `chunk`.
  LocationPtr Find(uint64_t index) const;
  // Returns whether the cached entry for chunk `index` permits this client to write, and has the same chunk id and
  // version as `location`.
  bool HasGrantOf(uint64_t index, const Location& location) const;
  // Returns whether the locations of all chunks of a file of this size seem to be cached: there are enough entries, and
  // one of them is for the last chunk.
  bool Cover(uint64_t size) const;
  // Returns whether Put has stored a reply of the metaserver since construction.
  bool refreshed() const { return refreshed_; }

  // Caches the metaserver's reply about one chunk, and returns the cached location. That may keep an earlier permission
  // to write the chunk, even if the reply does not mention it.
  LocationPtr Put(uint64_t index, std::shared_ptr<Location> told);
  // These record as holes the chunks that the metaserver's reply did not mention. SetHoles overwrites the entries in
  // its range, except those that this client has permission to write. FillHoles only adds the missing entries below
  // `count`.
  void SetHoles(uint64_t first, uint64_t count);
  void FillHoles(uint64_t count);
  // Records that this client has written data to the chunk, which the metaserver may not know yet.
  void MarkWritten(uint64_t index, const Location& location);
  // Records the chunk's number of blocks with data, as just reported to the metaserver.
  void CountBlocks(uint64_t index, ChunkId chunk, uint32_t blocks);

  // Caches `location` without the permission to write the chunk, so that the next write asks the metaserver again.
  void DropGrant(uint64_t index, const Location& location) { chunks_[index] = WithoutGrant(location); }
  void DropGrants();
  // These remove cached locations, which are fetched again when needed. Forget removes one chunk, or chunks `first` to
  // `last` inclusive. ForgetUngranted removes the chunks that this client has no permission to write, since those may
  // have moved. Trim does that only if more than kMaxKnown are cached.
  void Forget(uint64_t index) { chunks_.erase(index); }
  void Forget(uint64_t first, uint64_t last);
  void ForgetUngranted();
  void Trim();
  void Clear() { chunks_.clear(); }
  Locations Take() { return std::move(chunks_); }

 private:
  static constexpr size_t kMaxKnown = 16384;  // cached chunk locations (1 TiB of data) above which Trim removes some
  Locations chunks_;
  bool refreshed_ = false;
};

}  // namespace shoal::client
