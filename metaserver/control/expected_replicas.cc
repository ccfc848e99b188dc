#include "metaserver/control/expected_replicas.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "common/cluster/inventory.h"
#include "common/proto/record.pb.h"

namespace shoal::meta {
namespace {

const size_t kReplicasPerRange = TestCap<size_t>(256);
// Bounded because the namespace thread parses a reply without yielding.
const uint32_t kReportsPerAnswer = TestCap<uint32_t>(2048);

std::span<ExpectedReplica> ExpectedIn(std::span<ExpectedReplica> all, ChunkSpan span) {
  const auto begin = std::ranges::lower_bound(all, span.first, {}, &ExpectedReplica::chunk);
  return {begin, std::ranges::upper_bound(begin, all.end(), span.last, {}, &ExpectedReplica::chunk)};
}

bool FitsRequest(const pb::CompareReplicasRequest& request, const pb::CompareReplicasResponse& response) {
  const auto& ranges = request.ranges();
  const auto& differing = response.differing();
  const auto end = std::ranges::lower_bound(ranges, response.last(), {}, &pb::CompareReplicasRequest::Range::last);
  if (response.last() < request.first() || end == ranges.end()) return false;
  if (std::ranges::adjacent_find(differing, std::greater_equal()) != differing.end()) return false;
  const int64_t last_range = end - ranges.begin();
  const int64_t last_differing = differing.empty() ? int64_t{-1} : int64_t{*differing.rbegin()};
  return end->last() == response.last() ? last_differing <= last_range : last_differing == last_range;
}

}  // namespace

uint64_t ExpectedReplica::digest() const {
  return ReplicaDigest(ChunkId(chunk), ChunkVersion(version), InstanceId(instance));
}

std::optional<ExpectedReplica> ExpectedBy(const Key& key, std::string_view value) {
  const int size = static_cast<int>(value.size());
  if (key.kind() == KeyKind::kByServer) {
    pb::ByServerRecord record;
    if (!record.ParseFromArray(value.data(), size)) return std::nullopt;
    return ExpectedReplica{key.number(1), record.instance(), record.version(), true};
  }
  if (key.kind() == KeyKind::kUnknown) {
    pb::UnknownRecord record;
    if (!record.ParseFromArray(value.data(), size) || !record.until_ns()) return std::nullopt;
    return ExpectedReplica{key.number(1), key.number(2), record.version()};
  }
  pb::DropRecord record;
  if (!record.ParseFromArray(value.data(), size) || record.was_member()) return std::nullopt;
  return ExpectedReplica{key.number(1), key.number(2), record.version()};
}

void SubtractExpected(const google::protobuf::RepeatedPtrField<pb::ReplicaReport>& list,
                      std::span<ExpectedReplica> expected, ReplicaDifferences* differences) {
  for (const pb::ReplicaReport& report : list) {
    bool known = false, unlike = false;
    for (ExpectedReplica& replica : ExpectedIn(expected, {report.chunk(), report.chunk()})) {
      if (replica.instance != report.instance()) continue;
      known = replica.listed = true;
      unlike |= replica.member && (report.bad() || report.version() != replica.version);
    }
    if (!known || unlike) differences->reported.push_back(&report);
  }
}

void AddUnlisted(std::span<const ExpectedReplica> expected, ReplicaDifferences* differences) {
  for (const ExpectedReplica& replica : expected) {
    if (replica.member && !replica.listed) differences->missing.push_back(replica);
  }
}

pb::CompareReplicasRequest DigestRanges(const ExpectedPage& page) {
  pb::CompareReplicasRequest request;
  request.set_first(page.span.first);
  request.set_most(kReportsPerAnswer);
  pb::CompareReplicasRequest::Range* range = request.add_ranges();
  size_t count = 0;
  for (const ExpectedReplica& replica : page.replicas) {
    if (count >= kReplicasPerRange && replica.chunk > range->last()) {
      range = request.add_ranges();
      count = 0;
    }
    range->set_last(replica.chunk);
    range->set_digest(range->digest() + replica.digest());
    ++count;
  }
  range->set_last(page.span.last);
  return request;
}

Result<ReplicaDifferences> SubtractRanges(const pb::CompareReplicasRequest& request,
                                          const pb::CompareReplicasResponse& response, ExpectedPage* page) {
  if (!FitsRequest(request, response))
    return Fail(ErrorCode::kBadMessage, "its answer is about other ranges of chunks");
  page->span.last = response.last();
  page->replicas.resize(ExpectedIn(page->replicas, page->span).size());
  ReplicaDifferences differences;
  SubtractExpected(response.replicas(), page->replicas, &differences);
  for (const uint32_t index : response.differing()) {
    const int i = static_cast<int>(index);
    const ChunkSpan range{i == 0 ? request.first() : request.ranges(i - 1).last() + 1, request.ranges(i).last()};
    AddUnlisted(ExpectedIn(page->replicas, range), &differences);
  }
  return differences;
}

}  // namespace shoal::meta
