#include "tests/unit/chunkserver/power_cut_workload.h"

#include <fmt/format.h>

#include <algorithm>

#include "chunkserver/replica/layout.h"
#include "common/base/log.h"

namespace shoal::test {

CutWorkload::CutWorkload(uint64_t seed, int one, int all, const std::string& leave_out, bool packed)
    : CutWorkload(std::make_unique<ChunkRecorder>(seed * 5 + 1, one, all, leave_out), seed, packed) {}

CutWorkload::CutWorkload(std::unique_ptr<ChunkRecorder> recorder, uint64_t seed, bool packed)
    : RecoveringCluster(kCutMembers, recorder->NewFiles(), packed ? kMaxPackedBytes : 0),
      recorder_(std::move(recorder)),
      random_(seed) {
  SilenceLog();
  recorder_->joined = true;
  recorder_->pack_bytes = pack_bytes_;
  // Cleaned at once, so that regions are announced again and again.
  clean_after_ = 0ms;
  meta_->heartbeat_ms = 2;
  for (size_t i = 0; i < kCutMembers; ++i) {
    StopMember(i);
    Restart(i);
  }
}

CutWorkload::~CutWorkload() {
  recorder_->Deafen();
  for (Member& member : members_) member.server.reset();
}

void CutWorkload::Work(int operations) {
  for (int i = 0; i < operations && violation_.empty(); ++i) {
    Operation();
    CheckImages();
  }
}

void CutWorkload::Expect(const Status& status, const std::string& what) {
  if (!status) Violated(fmt::format("{}: {} ({})", what, status.error().message, ErrorName(status.error().code)));
}

// Of the replicas on these members, or of the chunk (kFile).
void CutWorkload::Change(const Chunk& chunk, std::vector<size_t> members, const std::function<void(Promise&)>& change) {
  auto hold = recorder_->Hold();
  for (size_t member : members) change(recorder_->promises[{member, chunk.id}]);
}

void CutWorkload::NewChunk() {
  Chunk& chunk = chunks_.emplace_back(Chunk{.id = ++next_chunk_ * 77, .lease = ++leases_, .chain = {0, 1, 2}});
  std::ranges::shuffle(chunk.chain, random_);
  if (random_() % 2) chunk.chain.pop_back();
  chunk.used = chunk.chain;
}

void CutWorkload::Operation() {
  // Those that have left their packs make way for new ones.
  if (pack_bytes_ && chunks_.size() == 3 && random_() % 12 == 0) chunks_.erase(chunks_.begin());
  if (chunks_.size() < 3) NewChunk();
  Chunk& chunk = chunks_[random_() % chunks_.size()];
  version_ = chunk.version;
  lease_ = chunk.lease;
  const auto kind = random_() % 32;
  if (kind == 31) return EndAny();
  if (!chunk.made || kind < 16) return WriteTo(chunk);
  if (kind < 22) return SyncOf(chunk);
  if (kind >= 24 && kind < 26) return WriteToSome(chunk);
  if (kind == 28) return Damage(chunk);
  UseBatches(pack_bytes_ && random_() % 2 == 0);
  if (kind < 24) {
    RecoverOne(chunk, chunk.chain);
  } else if (kind >= 28) {
    DropOf(chunk);
  } else {
    CopyOf(chunk);
  }
  UseBatches(false);
}

void CutWorkload::UseBatches(bool use) {
  in_batches_ = use;
  recorder_->SetInBatch(use);
}

// Of any kind, to any place in one window.
pb::WriteChunkRequest CutWorkload::AnyWrite(const Chunk& chunk, std::string* bytes, Content* after) {
  auto next = std::make_shared<std::string>(*chunk.content);
  auto at = static_cast<uint32_t>(random_() % kContentBytes);
  if (pack_bytes_ && (!chunk.made || random_() % 12 != 0)) at %= chunk.made ? kWindowBytes / 2 : kWindowBytes;
  if (random_() % 4 == 0) at = at / kBlockSize * kBlockSize;
  uint32_t length = 1 + static_cast<uint32_t>(random_() % std::min<uint64_t>(kWindowBytes - at % kWindowBytes, 12000));
  if (random_() % 4 == 0) length = std::max(1u, length / 20);
  const auto kind = random_() % 8;
  if (kind < 6) *bytes = RandomBytes(length, random_());
  pb::WriteChunkRequest message = WriteRequest(chunk.chain, chunk.id, ChunkOffset(at), *bytes);
  message.set_create(!chunk.made);
  if (kind < 6) next->replace(at, length, *bytes);
  if (kind == 6) {
    message.set_kind(pb::WRITE_ZERO);
    message.mutable_segments(0)->set_length(length);
    next->replace(at, length, length, '\0');
  } else if (kind == 7) {
    message.set_kind(pb::WRITE_TRUNCATE);
    next->replace(at, kContentBytes - at, kContentBytes - at, '\0');
  }
  *after = next;
  return message;
}

void CutWorkload::BeginWrite(const Chunk& chunk, const Content& after) {
  std::vector<size_t> members = chunk.chain;
  members.push_back(kFile);
  Change(chunk, members, [&](Promise& promise) {
    if (promise.later.empty()) promise.later = {chunk.content};
    promise.later.push_back(after);
    promise.under_way = true;
  });
  Change(chunk, {kFile}, [&](Promise& promise) { promise.chain = chunk.chain; });
}

void CutWorkload::WriteTo(Chunk& chunk) {
  std::string bytes;
  Content after;
  pb::WriteChunkRequest message = AnyWrite(chunk, &bytes, &after);
  const bool sync = random_() % 4 == 0;
  message.set_sync(sync);
  BeginWrite(chunk, after);
  Expect(Send(chunk.chain[0], message, bytes), "a write");
  std::vector<size_t> members = chunk.chain;
  members.push_back(kFile);
  Change(chunk, members, [&](Promise& promise) {
    promise.under_way = false;
    promise.made = true;
    if (sync) promise.Synced(after);
  });
  chunk.made = true;
  chunk.content = after;
}

// A write that did not get to all: a recovery levels the others.
void CutWorkload::WriteToSome(Chunk& chunk) {
  if (chunk.chain.size() < 2) return;
  std::string bytes;
  Content after;
  pb::WriteChunkRequest message = AnyWrite(chunk, &bytes, &after);
  message.mutable_chain()->RemoveLast();
  BeginWrite(chunk, after);
  Expect(Send(chunk.chain[0], message, bytes), "a write to some");
  chunk.content = after;
  RecoverOne(chunk, chunk.chain);
}

void CutWorkload::SyncOf(Chunk& chunk) {
  bool all = true;
  for (size_t member : chunk.chain) {
    if (random_() % 8 == 0) {
      all = false;
      continue;
    }
    Expect(Sync(member, chunk.id), "a sync");
    Change(chunk, {member}, [&](Promise& promise) { promise.Synced(chunk.content); });
  }
  if (all) Change(chunk, {kFile}, [&](Promise& promise) { promise.Synced(chunk.content); });
}

// To the next version on these members; the others are no replicas any more when it is committed.
void CutWorkload::RecoverOne(Chunk& chunk, std::vector<size_t> chain) {
  const uint32_t to = chunk.version + 1;
  chunk.lease = ++leases_;
  auto outcomes = Recover(chunk.id, chain, chunk.version, to, chunk.lease, [&](size_t member) {
    Change(chunk, {member}, [&](Promise& promise) {
      promise.Synced(chunk.content);
      promise.version = to;
    });
  });
  std::vector<size_t> left;
  version_ = to;
  for (const Outcome& one : outcomes) {
    if (!one.raised) {
      bool exists;
      Change(chunk, {one.member}, [&](Promise& promise) { exists = promise.exists; });
      if (exists)
        Violated(fmt::format("member {} is left out of chunk {}: {}", one.member, chunk.id, one.error.message));
      continue;
    }
    auto read = ReadWindows(one.member, chunk.id);
    if (!read) Expect(Fail(read.error()), "reading after a recovery");
    if (read && *read != *chunk.content)
      Violated(fmt::format("member {} lost something of chunk {} in a recovery", one.member, chunk.id));
  }
  for (size_t member : chain) {
    if (std::ranges::any_of(outcomes, [&](const Outcome& o) { return o.member == member && o.raised; }))
      left.push_back(member);
  }
  if (left.empty()) return Violated(fmt::format("nobody has chunk {} any more", chunk.id));
  chunk.version = to;
  chunk.chain = left;
  Change(chunk, {kFile}, [&](Promise& promise) {
    promise.Synced(chunk.content);
    promise.version = to;
    promise.chain = left;
  });
}

void CutWorkload::CopyOf(Chunk& chunk) {
  for (size_t member = 0; member < kCutMembers; ++member) {
    if (std::ranges::count(chunk.used, member)) continue;
    if (in_batches_) return CopyAllTo(member);
    auto copied = Order<pb::ReplicateResponse>(member, pb::REPLICATE, CopyRequest(member, chunk.chain[0], chunk.id));
    if (!copied) return Expect(Fail(copied.error()), "a copy");
    return NoteCopy(chunk, member);
  }
}

void CutWorkload::CopyAllTo(size_t member) {
  std::vector<Chunk*> wanted;
  Orders orders;
  for (Chunk& chunk : chunks_) {
    if (!chunk.made || std::ranges::count(chunk.used, member)) continue;
    version_ = chunk.version;
    wanted.push_back(&chunk);
    orders.emplace_back(pb::REPLICATE, CopyRequest(member, chunk.chain[0], chunk.id).SerializeAsString());
  }
  const std::vector<Result<std::string>> answers = Batch(member, orders);
  for (size_t i = 0; i < wanted.size(); ++i) {
    if (!answers[i]) return Expect(Fail(answers[i].error()), "a copy in a batch");
    NoteCopy(*wanted[i], member);
  }
}

void CutWorkload::NoteCopy(Chunk& chunk, size_t member) {
  Change(chunk, {member}, [&](Promise& promise) {
    promise.Synced(chunk.content);
    promise.version = chunk.version;
  });
  chunk.used.push_back(member);
  chunk.chain.push_back(member);
  Change(chunk, {kFile}, [&](Promise& promise) { promise.chain = chunk.chain; });
}

// As the metaserver does it: raised without the one that goes, which is dropped then.
void CutWorkload::DropOf(Chunk& chunk) {
  if (chunk.chain.size() < kCutMembers) return;
  const size_t member = chunk.chain[random_() % kCutMembers];
  std::vector<size_t> others = chunk.chain;
  std::erase(others, member);
  RecoverOne(chunk, others);
  pb::DropReplicaRequest drop;
  drop.set_chunk(chunk.id);
  drop.set_instance(100 + member);
  drop.set_version(chunk.version - 1);
  drop.set_order(++order_);
  Change(chunk, {member}, [&](Promise& promise) { promise = {}; });
  auto dropped = Order<pb::DropReplicaResponse>(member, pb::DROP_REPLICA, drop);
  if (!dropped) return Expect(Fail(dropped.error()), "a drop");
  Change(chunk, {member}, [&](Promise& promise) { promise.gone = true; });
  std::erase_if(chunks_, [&](const Chunk& c) { return c.id == chunk.id; });
}

// A bit of a replica flips; a reader finds that, and a recovery repairs it.
void CutWorkload::Damage(Chunk& chunk) {
  if (chunk.chain.size() < 2) return;
  const size_t member = chunk.chain[random_() % chunk.chain.size()];
  for (size_t m : chunk.chain) Expect(Sync(m, chunk.id), "a sync");
  Change(chunk, chunk.chain, [&](Promise& promise) { promise.Synced(chunk.content); });
  Change(chunk, {kFile}, [&](Promise& promise) { promise.Synced(chunk.content); });
  // Not in a hole, where nobody would find it.
  auto at = static_cast<uint32_t>(random_() % (pack_bytes_ ? kWindowBytes : kContentBytes));
  at = at / kBlockSize * kBlockSize;
  if (chunk.content->substr(at, kBlockSize).find_first_not_of('\0') == std::string::npos) return;
  Change(chunk, {member}, [&](Promise& promise) { promise.damaged = true; });
  FlipData(member, chunk.id, ChunkOffset(at) + random_() % kBlockSize);
  (void)ReadWindows(member, chunk.id);
  RecoverOne(chunk, chunk.chain);
}

void CutWorkload::End(size_t member, int how) {
  if (how == 0) {
    StopMember(member);
    // What was stopped has synced all.
    for (const Chunk& chunk : chunks_) {
      if (!chunk.made || !std::ranges::count(chunk.chain, member)) continue;
      Change(chunk, {member}, [&](Promise& promise) { promise.Synced(chunk.content); });
    }
  } else if (how == 1) {
    KillMember(member);
  } else {
    KillMember(member);
    auto hold = recorder_->Hold();
    for (auto& [key, promise] : recorder_->promises) promise.cut |= key.first == member;
    members_[member].files->PowerCut(&random_);
  }
}

// One member, or all, end and come back; what they had is recovered.
void CutWorkload::EndAny() {
  const bool all = random_() % 3 == 0;
  const size_t one = random_() % kCutMembers;
  // No power cut of all who have a chunk: that is what images are for.
  const bool alone = std::ranges::any_of(chunks_, [&](const Chunk& c) { return c.chain == std::vector<size_t>{one}; });
  const int how = static_cast<int>(random_() % (all || alone ? 2 : 3));
  for (size_t i = 0; i < kCutMembers; ++i) {
    if (all || i == one) End(i, how);
  }
  for (size_t i = 0; i < kCutMembers; ++i) {
    if (all || i == one) Restart(i);
  }
  for (Chunk& chunk : chunks_) {
    if (chunk.made && violation_.empty()) RecoverOne(chunk, chunk.chain);
  }
  std::erase_if(chunks_, [](const Chunk& chunk) { return !chunk.made; });
}

std::string CutWorkload::CheckWhole(ChunkImage& image) {
  ++whole_images_;
  if (random_() % 8 != 0) return Returned(image, nullptr).Check();
  // The power is cut again while they come back.
  ChunkRecorder recorder(random_(), 20, 20, recorder_->leave_out());
  std::string wrong = Returned(image, &recorder).Check();
  for (ChunkImage& second : recorder.TakeImages()) {
    if (!wrong.empty()) return wrong;
    ++second_images_;
    for (size_t i = 0; i < kCutMembers && wrong.empty(); ++i) {
      if (second.files[i]) wrong = CheckMember(*second.files[i]->Copy(), i, second);
    }
    if (wrong.empty() && second.whole()) wrong = Returned(second, nullptr).Check();
    if (!wrong.empty()) wrong = fmt::format("a second time (step {}, {}): {}", second.step, second.what, wrong);
  }
  return wrong;
}

void CutWorkload::CheckImages() {
  for (ChunkImage& image : recorder_->TakeImages()) {
    std::string wrong;
    for (size_t i = 0; i < kCutMembers && wrong.empty() && violation_.empty(); ++i) {
      if (!image.files[i]) continue;
      ++images_;
      wrong = CheckMember(*image.files[i]->Copy(), i, image);
    }
    const std::string fates = fmt::format("{}{}{}", static_cast<int>(image.fates[0]), static_cast<int>(image.fates[1]),
                                          static_cast<int>(image.fates[2]));
    const bool whole = image.whole();
    if (whole && wrong.empty() && violation_.empty()) wrong = CheckWhole(image);
    if (!wrong.empty())
      Violated(
          fmt::format("step {} ({}, fates {}{}): {}", image.step, image.what, fates, whole ? "" : ", alone", wrong));
  }
}

}  // namespace shoal::test
