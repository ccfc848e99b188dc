#include "metaserver/survey/loss_scan.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "metaserver/db/cursor.h"
#include "metaserver/scheduler/scheduler.h"

namespace shoal::meta {
namespace {

const size_t kJudgedAtOnce = TestCap<size_t>(1024);
const size_t kMostCountedFiles = TestCap<size_t>(1'000'000, Losses::kNamed);

Losses::Files SummaryOf(const std::set<ChunkUser>& files) {
  const auto named = static_cast<ptrdiff_t>(std::min(files.size(), Losses::kNamed));
  return {files.size(), {files.begin(), std::next(files.begin(), named)}};
}

}  // namespace

LossScan::LossScan(const ChunkContext& context, ChunkMoments& moments, const ChunkCount& absent, Counter& read,
                   std::vector<ChunkId> listed, BadCopies bad)
    : ChunkContext(context),
      moments_(moments),
      read_(read),
      absences_(absent.tally().absences),
      counted_(absent.IsComplete()),
      listed_(std::move(listed)),
      bad_(std::move(bad)),
      reads_work_(scheduler_.repairs().left_out() > 0),
      next_work_(reads_work_ ? Key(KeyKind::kWork) : Key()),
      short_(absent.tally().sums.chunks_short) {
  listed_.insert(listed_.end(), absent.doubtful().begin(), absent.doubtful().end());
  for (const auto& [id, state] : absences_.servers) {
    if (counted_ && absent.doubtful_left_out() && state.presence != Presence::kLive) places_.push_back({id});
  }
  if (!done())
    health_.emplace(servers_, KnownDamage{.lost_blocks = damage_.lost_blocks,
                                          .undecodable = damage_.undecodable,
                                          .outdated = damage_.outdated});
  Show();
}

void LossScan::Show() {
  shown_ = found_;
  shown_.chunks_short = static_cast<uint64_t>(std::max<int64_t>(0, short_));
  shown_.files_unavailable = SummaryOf(files_unavailable_);
  shown_.files_lost = SummaryOf(files_lost_);
  shown_.complete = done() && counted_;
}

Task<Status> LossScan::Step() {
  if (!begun_) {
    CO_TRY(co_await moment_.Take(moments_));
  }
  Status judged;
  auto judge = [&](leveldb::DB*) { judged = JudgeSome(); };
  co_await moments_.thread().Run(judge);
  CO_TRY(judged);
  CO_TRY(co_await FindHiddenUsers());
  Show();
  co_return Status();
}

Task<void> LossScan::End() {
  auto clear = [this](leveldb::DB*) {
    files_unavailable_.clear();
    files_lost_.clear();
    health_.reset();
  };
  if (files_unavailable_.size() + files_lost_.size() + listed_.size() > kJudgedAtOnce)
    co_await moments_.thread().Run(clear);
}

Status LossScan::JudgeSome() {
  if (!std::exchange(begun_, true)) {
    for (const auto& [instance, copy] : std::exchange(bad_, {})) {
      health_->AddBad(instance, copy);
      listed_.push_back(copy.chunk);
    }
    std::ranges::sort(listed_);
    listed_.erase(std::unique(listed_.begin(), listed_.end()), listed_.end());
  }
  if (next_listed_ < listed_.size()) {
    for (const size_t end = std::min(listed_.size(), next_listed_ + kJudgedAtOnce); next_listed_ < end;) {
      const ChunkId chunk = listed_[next_listed_++];
      read_.Add();
      TRY_ASSIGN(const pb::ChunkRecord record, moment_.Read(chunk));
      TRY(Judge(chunk, record));
    }
    return {};
  }
  if (!next_work_.empty()) return JudgeSomeWork();
  ChunkMoment::Place& place = places_.front();
  auto was_scanned = [&](const pb::ReplicaRecord& r) {
    return r.server() < place.server.value && absences_.Of(ServerId(r.server())).presence != Presence::kLive;
  };
  auto judge_if_new = [&](ChunkId chunk, const pb::ChunkRecord& record) -> Status {
    read_.Add();
    const bool wanted = absences_.EffectOn(record) == Absences::Effect::kDoubtful &&
                        std::ranges::none_of(PiecesOf(record), was_scanned) &&
                        !std::ranges::binary_search(listed_, chunk);
    if (!wanted) return Status();
    if (reads_work_) {
      TRY_ASSIGN(const auto work, moment_.reader().FindBytes(WorkKey(chunk)));
      if (work) return Status();
    }
    return Judge(chunk, record);
  };
  TRY(moment_.VisitHeld(&place, kJudgedAtOnce, judge_if_new));
  if (place.done) places_.erase(places_.begin());
  return {};
}

Status LossScan::JudgeSomeWork() {
  Cursor work(moment_.reader(), ScanRange(next_work_, Key(KeyKind::kWork).PrefixEnd()));
  for (size_t left = kJudgedAtOnce; work.valid() && left > 0; work.Next(), --left) {
    if (work.key().empty() || work.key().numbers() != 1) return Unparsable(work.key());
    const ChunkId chunk(work.key().number(0));
    if (std::ranges::binary_search(listed_, chunk)) continue;
    read_.Add();
    TRY_ASSIGN(const pb::ChunkRecord record, moment_.Read(chunk));
    TRY(Judge(chunk, record));
  }
  next_work_ = work.valid() ? work.key() : Key();
  return work.status();
}

Status LossScan::Judge(ChunkId chunk, const pb::ChunkRecord& record) {
  if (!record.written()) return {};
  const pb::Safety safety = health_->Judge(chunk, record);
  short_ += IsShort(safety);
  short_ -= absences_.EffectOn(record) == Absences::Effect::kShort;
  const Redundancy with_damage = health_->RedundancyOf(record), without = absences_.RedundancyOf(record);
  if (counted_ && (with_damage.good() != without.good() || with_damage.remaining() != without.remaining())) {
    found_.damage.Add(with_damage, 1);
    found_.damage.Add(without, -1);
  }
  if (safety < pb::UNAVAILABLE) return {};
  return FindUsers({chunk, safety, IsCoded(record), record.references() > 0, InodeId(record.inode()), record.index()});
}

Status LossScan::FindUsers(const Unreadable& chunk) {
  if (!chunk.shared) {
    TRY_ASSIGN(const auto inode, moment_.reader().Read<pb::InodeRecord>(InodeKey(chunk.file)));
    if (const std::optional<ChunkUser> user = NamedUser(chunk.file, inode)) {
      Add(chunk, {*user});
      return {};
    }
  }
  hidden_.push_back(chunk);
  return {};
}

Task<Status> LossScan::FindHiddenUsers() {
  const std::vector<Unreadable> hidden = std::exchange(hidden_, {});
  for (const Unreadable& chunk : hidden) {
    std::vector<ChunkUser> users;
    if (chunk.shared) {
      CO_TRY_ASSIGN(users, co_await UsersOfShared(driver_, store_, chunk.id, kMostCountedFiles));
      found_.more_files |= users.size() >= kMostCountedFiles;
    } else {
      auto find = [&](View& view) {
        users.clear();
        return AddUserOfExtent(view, chunk.file, chunk.index, &users);
      };
      CO_TRY(co_await driver_.Inspect(find));
    }
    auto add = [&](leveldb::DB*) { Add(chunk, users); };
    if (users.size() > kJudgedAtOnce) co_await moments_.thread().Run(add);
    else add(nullptr);
  }
  co_return Status();
}

void LossScan::Add(const Unreadable& chunk, const std::vector<ChunkUser>& users) {
  if (users.empty()) return;  // no file uses the chunk any more, so it is no loss
  const bool lost = chunk.safety == pb::LOST;
  ++(lost ? found_.chunks_lost : found_.chunks_unavailable);
  (lost ? found_.coded_lost : found_.coded_unavailable) += chunk.coded;
  std::set<ChunkUser>& files = lost ? files_lost_ : files_unavailable_;
  for (const ChunkUser& user : users) {
    if (files.size() < kMostCountedFiles) files.insert(user);
    else found_.more_files |= !files.contains(user);
  }
}

}  // namespace shoal::meta
