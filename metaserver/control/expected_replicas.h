// Compares the replicas that the metadata expects on a chunkserver with those that the server lists. Any thread: this
// work grows with the number of replicas, so it runs off the namespace thread.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "common/base/result.h"
#include "common/proto/control.pb.h"
#include "metaserver/db/keys.h"

namespace shoal::meta {

// A replica or part that the metadata expects on a chunkserver.
struct ExpectedReplica {
  uint64_t chunk = 0;
  uint64_t instance = 0;
  uint32_t version = 0;
  bool member = false;  // belongs to a chunk; if false, it is kept or awaits deletion, and may already be gone
  bool listed = false;  // the server's list contains it

  uint64_t digest() const;
};

// The kinds of records that name a server's replicas: in use, kept without a chunk, and awaiting deletion. When a chunk
// is deleted, its replica's record changes kind in this order. So a reader that scans the kinds in this order, and then
// asks the server for its replicas, finds a record for that replica.
inline constexpr KeyKind kKindsOfExpected[] = {KeyKind::kByServer, KeyKind::kUnknown, KeyKind::kDrop};

// Returns the replica that a record describes. Returns nullopt if the record can't be parsed or the replica's fate is
// undecided, so that the inventory treats the replica as unexpected and examines it.
std::optional<ExpectedReplica> ExpectedBy(const Key& key, std::string_view value);

// An inclusive range of chunk ids.
struct ChunkSpan {
  uint64_t first = 0, last = UINT64_MAX;
};

// All replicas expected on one server in a range of chunk ids, sorted by chunk.
struct ExpectedPage {
  ChunkSpan span;
  std::vector<ExpectedReplica> replicas;
};

// The differences between a server's list of replicas and the metadata.
struct ReplicaDifferences {
  // Listed by the server, but unexpected, damaged or of another version.
  std::vector<const pb::ReplicaReport*> reported;
  std::vector<ExpectedReplica> missing;

  size_t size() const { return reported.size() + missing.size(); }
};

// Sets `listed` on the entries of `expected` that are in `list`, and adds unexpected or mismatching reports to
// `differences->reported`. `expected` must be sorted by chunk.
void SubtractExpected(const google::protobuf::RepeatedPtrField<pb::ReplicaReport>& list,
                      std::span<ExpectedReplica> expected, ReplicaDifferences* differences);
// Adds to `differences->missing` the replicas that belong to a chunk but were not listed by the server.
void AddUnlisted(std::span<const ExpectedReplica> expected, ReplicaDifferences* differences);

pb::CompareReplicasRequest DigestRanges(const ExpectedPage& page);
// Returns the differences in the ranges that the server's response covers, and trims `page` to those ranges. Fails with
// kBadMessage if the response does not match the request.
Result<ReplicaDifferences> SubtractRanges(const pb::CompareReplicasRequest& request,
                                          const pb::CompareReplicasResponse& response, ExpectedPage* page);

}  // namespace shoal::meta
