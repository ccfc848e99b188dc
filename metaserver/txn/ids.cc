#include "metaserver/txn/ids.h"

#include <leveldb/write_batch.h>

#include <algorithm>

#include "common/proto/record.pb.h"
#include "metaserver/db/commit.h"
#include "metaserver/db/keys.h"
#include "metaserver/db/put_record.h"
#include "metaserver/txn/applier.h"

namespace shoal::meta {
namespace {

// How many of each are made durable at a time. Servers are few and people read their numbers: one by one, when it is
// asked for, so that no restart leaves any out.
constexpr uint64_t kRangeSize[] = {1 << 17, 1 << 16, 1 << 17, 1 << 8, 1, 1 << 16, 1 << 16};

// Whose ids carry the incarnation in their top 16 bits.
bool Tagged(IdAllocator::Which which) {
  return which == IdAllocator::kInode || which == IdAllocator::kChunk || which == IdAllocator::kInstance ||
         which == IdAllocator::kSession;
}

}  // namespace

IdAllocator::IdAllocator(const Environment& env, Commit& commit, Applier& applier, TaskGroup& tasks,
                         const pb::IdRanges& stored)
    : env_(env), commit_(commit), applier_(applier), tasks_(tasks), extended_(env.loop) {
  const uint64_t begin[] = {stored.inode(),  stored.chunk(), stored.instance(), stored.session(),
                            stored.server(), stored.order(), stored.lease()};
  for (int i = 0; i < kCount; ++i) {
    uint64_t first = i == kInode ? 2 : 1;  // inode 1 is the root
    ranges_[i].begin = ranges_[i].next = ranges_[i].end = std::max(begin[i], first);
  }
}

std::optional<uint64_t> IdAllocator::Next(Which which) {
  Range& range = ranges_[which];
  if (range.next == range.end) {
    range.wanted = true;
    return std::nullopt;
  }
  const uint64_t id = range.next++;
  ExtendInTime(which);
  return Tag(which, id);
}

uint64_t IdAllocator::Tag(Which which, uint64_t number) const {
  const uint64_t incarnation = env_.rpc.incarnation.load();
  if (which == kServer) return number | (incarnation - 1) << 16;
  return Tagged(which) ? IdOfIncarnation(incarnation, number) : number;
}

void IdAllocator::ExtendInTime(Which which) {
  const Range& range = ranges_[which];
  if (range.end - range.next < kRangeSize[which] / 2 && !extending_) tasks_.Spawn(Background());
}

std::optional<uint64_t> IdAllocator::Reserve(Which which, uint64_t count) {
  Range& range = ranges_[which];
  std::optional<uint64_t> first;
  if (range.end - range.next >= count) {
    first = Tag(which, range.next);
    range.next += count;
  }
  ExtendInTime(which);
  return first;
}

bool IdAllocator::IsGiven(Which which, uint64_t id) const {
  return Bare(id) < ranges_[which].next && id == Tag(which, Bare(id));
}

std::optional<uint64_t> IdAllocator::Again(Which which, uint64_t bare) const {
  const Range& range = ranges_[which];
  const uint64_t top = range.begin & ~Bare(~0ull);  // orders and leases have the incarnation of a restore in the range
  if (which == kServer || bare == 0 || (top | bare) >= range.begin) return std::nullopt;
  return top | bare | (Tagged(which) ? IdOfIncarnation(env_.rpc.incarnation.load()) : 0);
}

Task<void> IdAllocator::Background() {
  Task<Status> extend = Extend();
  co_await extend;  // an error shows in the store's health
}

Task<Status> IdAllocator::More() {
  if (extending_) {
    co_await extended_.Wait();
    co_return Status();
  }
  co_return co_await Extend();
}

Task<Status> IdAllocator::Extend() {
  extending_ = true;
  uint64_t bounds[kCount];
  for (int i = 0; i < kCount; ++i) {
    // Half a range or more left: this one stays.
    bool enough = ranges_[i].end - ranges_[i].next >= kRangeSize[i] / 2 && !ranges_[i].wanted;
    bounds[i] = enough ? ranges_[i].end : ranges_[i].end + kRangeSize[i];
  }
  pb::IdRanges record;
  record.set_inode(bounds[kInode]);
  record.set_chunk(bounds[kChunk]);
  record.set_instance(bounds[kInstance]);
  record.set_session(bounds[kSession]);
  record.set_server(bounds[kServer]);
  record.set_order(bounds[kOrder]);
  record.set_lease(bounds[kLease]);
  leveldb::WriteBatch batch;
  PutRecord(&batch, IdRangesKey(), record);
  TxnId txn = applier_.Submit(&batch);
  Status durable = co_await commit_.Wait(txn, CommitLevel::kDurable);
  if (durable) {
    for (int i = 0; i < kCount; ++i) {
      if (ranges_[i].end != bounds[i]) ranges_[i].wanted = false;
      ranges_[i].end = bounds[i];
    }
  }
  extending_ = false;
  extended_.WakeAll();
  co_return durable;
}

}  // namespace shoal::meta
