#include "metaserver/policy/judge.h"

#include <algorithm>

#include "common/base/limits.h"
#include "metaserver/namespace/versions.h"
#include "metaserver/placement/replica_list.h"

namespace shoal::meta {
namespace {

constexpr uint64_t kPieceHeadBytes = 16 << 10;  // allowance for the header of each replica or part file

// Holds the state of one call of JudgeChunk.
class Judgement {
 public:
  Judgement(const Fleet& fleet, const pb::PolicyRecord& policy, const pb::ChunkRecord& chunk, ChunkFacts facts)
      : fleet_(fleet), policy_(policy), chunk_(chunk), facts_(facts), copies_(std::max(1u, chunk.copies())) {
    for (const pb::ReplicaRecord& piece : PiecesOf(chunk)) holders_.emplace_back(piece.server());
    verdict_.shape = verdict_.next = Shape::Of(chunk.coding());
    verdict_.bytes = facts.bytes;
    verdict_.saved = static_cast<int64_t>(DiskBytes(facts.bytes, {}, copies_)) -
                     static_cast<int64_t>(DiskBytes(facts.bytes, verdict_.shape, copies_));
    verdict_.urgent = chunk.changed_ns() == kDeclaredCold;
  }

  Verdict OfReplicas() {
    if (!facts_.cold && facts_.evicted) return Stay(Verdict::kHot, policy_.cold());
    if (!facts_.cold) return Stay(IsNone(policy_) ? Verdict::kReached : Verdict::kHot, policy_.hot());
    if (!code()) return Stay(Verdict::kReached, policy_.cold());
    if (facts_.bytes < kMinCodedBytes) return Stay(Verdict::kSmall, policy_.cold());
    if (IsCodeTooWeak() || WeakensOthers(code())) return Wait(pb::PolicyWait::LESS_SAFE);
    const Shape widest = fleet_.sites().Widest(RulesFor(code()));
    return widest ? Code(widest) : Wait(WhyNoShape());
  }

  Verdict OfParts() {
    const Shape now = verdict_.shape;
    const bool wants_code = code() && !IsCodeTooWeak();
    Shape next = wants_code ? fleet_.sites().Widest(RulesFor(code())) : Shape();
    if (next == now && fleet_.sites().Fits(fleet_.sites().RulesForMoves(holders_, RulesFor(now)))) {
      const bool held_back =
          facts_.shared && fleet_.sites().Widest({code(), policy_.cold(), policy_.less_safe()}) != now;
      return held_back ? Wait(pb::PolicyWait::LESS_SAFE) : Stay(Verdict::kReached, policy_.cold());
    }
    const uint32_t kept = CountHolders([&](ServerId server) { return fleet_.sites().Counts(server); });
    verdict_.leaving = kept < holders_.size();
    const bool short_of_machines = kept < now.parts() || fleet_.sites().ExcessOf(holders_, {now}).on_machines > 0;
    const bool stranded = short_of_machines && !fleet_.sites().Fits(RulesFor(now));
    if (wants_code && !next && !stranded) return Wait(WhyNoShape());
    if (WeakensOthers(next)) {
      if (!stranded) return Wait(pb::PolicyWait::LESS_SAFE);
      next = SafestLeft(next);
    }
    verdict_.urgent |= stranded || FailuresSurvived(next, copies_) > now.m;
    return next ? Code(next) : Thaw();
  }

 private:
  Shape code() const { return {policy_.k(), policy_.m()}; }
  bool IsCodeTooWeak() const { return !policy_.less_safe() && policy_.m() + 1 < copies_; }
  bool WeakensOthers(Shape next) const {
    return facts_.shared && FailuresSurvived(next, copies_) < FailuresSurvived(verdict_.shape, copies_);
  }
  template <typename Test>
  uint32_t CountHolders(Test test) const {
    return static_cast<uint32_t>(std::ranges::count_if(holders_, test));
  }
  uint32_t LiveHolders() const {
    return CountHolders([&](ServerId server) { return fleet_.IsLive(server); });
  }

  // Returns the rules for placing the chunk's parts under the k+m code `shape`. The policy's `less_safe` waives the
  // rule that the chunk must survive the loss of a rack. A chunk shared with a clone or snapshot gets that waiver only
  // if its parts already break the rule.
  PartRules RulesFor(Shape shape) const {
    bool less_safe = policy_.less_safe();
    if (less_safe && facts_.shared)
      less_safe = verdict_.shape && fleet_.sites().ExcessOf(holders_, {verdict_.shape}).in_racks > 0;
    return {shape, policy_.cold(), less_safe};
  }

  // Returns the layout (a k+m code, or replicas if empty) that fits the servers and survives the most failures. It is
  // for a chunk that a clone or snapshot shares, and that can't keep its present code. Prefers `wanted` on a tie.
  Shape SafestLeft(Shape wanted) const {
    const Shape best = FailuresSurvived({}, copies_) > wanted.m ? Shape() : wanted;
    for (uint32_t m = verdict_.shape.m; m > FailuresSurvived(best, copies_); --m) {
      if (const Shape narrower = fleet_.sites().Widest(RulesFor({verdict_.shape.k, m}))) return narrower;
    }
    return best;
  }

  WaitReason WhyNoShape() const {
    if (fleet_.sites().Widest({code(), policy_.cold(), policy_.less_safe()})) return pb::PolicyWait::LESS_SAFE;
    return pb::PolicyWait::TOO_FEW_MACHINES;
  }

  Verdict Wait(WaitReason reason) {
    verdict_.state = Verdict::kWait;
    verdict_.reason = reason;
    return verdict_;
  }

  Verdict Work(Verdict::State state, uint64_t traffic, const std::string& label) {
    verdict_.state = state;
    verdict_.traffic = traffic;
    verdict_.load = traffic / std::max<size_t>(1, fleet_.ClassNamed(label).servers.size());
    return verdict_;
  }

  // For a chunk that needs no conversion between replicas and erasure coding, checks that it is stored in storage class
  // `label`. Returns `state` if so, and otherwise a verdict to move the chunk or to wait.
  Verdict Stay(Verdict::State state, const std::string& label) {
    verdict_.state = state;
    if (label.empty()) return verdict_;
    const auto is_outside = [&](ServerId s) {
      return fleet_.sites().Find(s) && fleet_.sites().Find(s)->storage_class != label;
    };
    const uint32_t outside = CountHolders(is_outside);
    if (outside == 0) return verdict_;
    if (!verdict_.shape && outside <= fleet_.CopiesOutside(label, copies_))
      return Wait(pb::PolicyWait::TOO_FEW_MACHINES);
    if (LiveHolders() < holders_.size()) return Wait(pb::PolicyWait::SERVERS_AWAY);
    const uint64_t piece = facts_.bytes / std::max(1u, verdict_.shape.k);
    WaitReason reason = pb::PolicyWait::NO_ROOM;
    for (const Fleet::Server& server : fleet_.ClassNamed(label).servers) {
      if (PieceOn(chunk_, server.site.server)) continue;
      if (server.takes && server.room > piece) return Work(Verdict::kMove, outside * piece, label);
      if (!server.takes) reason = pb::PolicyWait::SERVERS_AWAY;
    }
    return Wait(reason);
  }

  // Returns the verdict to erasure-code the chunk as `next`, or to wait for servers. Free space is not checked, because
  // coding may use the servers' reserved space.
  Verdict Code(Shape next) {
    verdict_.next = next;
    verdict_.less_safe = !fleet_.sites().Fits({next, policy_.cold()});
    const size_t sources = verdict_.shape ? verdict_.shape.k : std::max<size_t>(1, holders_.size());
    if (LiveHolders() < sources || !fleet_.present().Fits({next, policy_.cold(), verdict_.less_safe}))
      return Wait(pb::PolicyWait::SERVERS_AWAY);
    // The data is read once for all data parts together, and once more for each parity part.
    return Work(Verdict::kConvert, facts_.bytes * (1 + next.m), policy_.cold());
  }

  Verdict Thaw() {
    uint32_t all = 0, present = 0, roomy = 0;
    for (const Fleet::Server& server : fleet_.ClassNamed("").servers) {
      ++all;
      present += server.takes;
      roomy += server.takes && server.room > facts_.bytes;
    }
    const uint32_t live = LiveHolders(), copies = std::min(copies_, all);
    if (live < verdict_.shape.k) return Wait(pb::PolicyWait::SERVERS_AWAY);
    if (copies < copies_ && copies <= live - verdict_.shape.k) return Wait(pb::PolicyWait::TOO_FEW_MACHINES);
    verdict_.next = {};
    verdict_.copies = copies;
    if (present < copies) return Wait(pb::PolicyWait::SERVERS_AWAY);
    if (roomy < copies) return Wait(pb::PolicyWait::NO_ROOM);
    return Work(Verdict::kConvert, facts_.bytes * copies, policy_.cold());
  }

  const Fleet& fleet_;
  const pb::PolicyRecord& policy_;
  const pb::ChunkRecord& chunk_;
  const ChunkFacts facts_;
  const uint32_t copies_;
  std::vector<ServerId> holders_;
  Verdict verdict_;
};

}  // namespace

Verdict JudgeChunk(const Fleet& fleet, const pb::PolicyRecord& policy, const pb::ChunkRecord& chunk, ChunkFacts facts) {
  pb::PolicyRecord as_it_is;
  as_it_is.set_k(chunk.coding().k());
  as_it_is.set_m(chunk.coding().m());
  Judgement judgement(fleet, chunk.policy() ? policy : as_it_is, chunk, facts);
  return IsCoded(chunk) ? judgement.OfParts() : judgement.OfReplicas();
}

uint64_t DataBytes(const pb::ChunkRecord& chunk, uint64_t file_size) {
  if (IsCoded(chunk)) return std::min(HeldBytes(chunk), uint64_t{chunk.coding().blocks()} * kBlockSize);
  const uint64_t begin = chunk.index() * kChunkSize;
  return chunk.has_blocks() || file_size <= begin ? HeldBytes(chunk) : std::min(kChunkSize, file_size - begin);
}

uint64_t DiskBytes(uint64_t bytes, Shape shape, uint32_t copies) {
  const auto table = [](uint64_t data) { return data / kBlockSize * sizeof(uint64_t); };
  const uint64_t stored = shape ? bytes + shape.m * (bytes / shape.k + table(bytes)) : bytes * copies;
  // Small replicas may be stored together in one file on the chunkserver, so count no file headers for them.
  const uint32_t files = shape ? shape.parts() : bytes < kMinCodedBytes ? 0 : copies;
  return stored + table(stored) + files * kPieceHeadBytes;
}

}  // namespace shoal::meta
