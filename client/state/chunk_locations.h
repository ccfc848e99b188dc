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
  // The metaserver's proof that `address` is a chunkserver's. A client with a restricted key must present it to have
  // another chunkserver copy from this replica.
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
  uint64_t lease = 0;                  // fencing token of this client's write grant; 0 if it has none
  std::optional<uint32_t> blocks = 0;  // the metaserver's count of blocks with data; unset if unknown
  std::vector<ReplicaPlace> replicas;
  std::shared_ptr<const CodedPlaces> coded;  // set if erasure-coded; then there are no replicas or grant
  bool unleased = false;                     // fetched without a lease on the file, so no recall will invalidate it
  // Capabilities to read and to write the chunk, which chunkservers demand from a client with a restricted key.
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
  // Returns whether the locations of all chunks of a file of this size are cached.
  bool Cover(uint64_t size) const;
  // Returns whether Put has stored a reply of the metaserver since construction.
  bool refreshed() const { return refreshed_; }

  // Stores the metaserver's reply about one chunk, and returns the cached location, which may keep an earlier write
  // grant.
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

  // Stores `location` without its write grant, so that the next write asks the metaserver for a new one.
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
  static constexpr size_t kMaxKnown = 16384;  // chunks, which is 1 TiB of data
  Locations chunks_;
  bool refreshed_ = false;
};

}  // namespace shoal::client
