// What the records expect of a chunkserver, and how that is subtracted from what it has. Any thread: this is the part
// of an inventory that grows with the replicas, so it runs off the namespace thread.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "common/base/result.h"
#include "common/proto/control.pb.h"
#include "metaserver/db/keys.h"

namespace shoal::meta {

// A plain value.
struct ExpectedReplica {
  uint64_t chunk = 0;
  uint64_t instance = 0;
  uint32_t version = 0;
  bool member = false;  // else no chunk needs it: it waits for its deletion, and may be there or not
  bool listed = false;  // by the server

  uint64_t digest() const;
};

// The kinds of records that name a server's replicas. A deleted chunk's replica passes through them in this order, so
// whoever reads them in it, and then lists the server, finds a record for that replica.
inline constexpr KeyKind kKindsOfExpected[] = {KeyKind::kByServer, KeyKind::kUnknown, KeyKind::kDrop};

// Nothing: the record can't be parsed, or the fate of its replica is still open, so that it must be judged.
std::optional<ExpectedReplica> ExpectedBy(const Key& key, std::string_view value);

// Chunk ids, both included. A plain value.
struct ChunkSpan {
  uint64_t first = 0, last = UINT64_MAX;
};

// All that is expected in a span, ascending by chunk. A plain value.
struct ExpectedPage {
  ChunkSpan span;
  std::vector<ExpectedReplica> replicas;
};

// A plain value.
struct ReplicaDifferences {
  std::vector<const pb::ReplicaReport*> reported;  // of the server's list: not expected, or not like that
  std::vector<ExpectedReplica> missing;

  size_t size() const { return reported.size() + missing.size(); }
};

// Adds to `reported`, and marks what is listed. `expected` is ascending by chunk.
void SubtractExpected(const google::protobuf::RepeatedPtrField<pb::ReplicaReport>& list,
                      std::span<ExpectedReplica> expected, ReplicaDifferences* differences);
// Adds the members that were not marked to `missing`.
void AddUnlisted(std::span<const ExpectedReplica> expected, ReplicaDifferences* differences);

pb::CompareReplicasRequest DigestRanges(const ExpectedPage& page);
// Cuts the page down to what the response covers. Errors: kBadMessage.
Result<ReplicaDifferences> SubtractRanges(const pb::CompareReplicasRequest& request,
                                          const pb::CompareReplicasResponse& response, ExpectedPage* page);

}  // namespace shoal::meta
