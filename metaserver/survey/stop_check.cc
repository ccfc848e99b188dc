#include "metaserver/survey/stop_check.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "metaserver/control/server_admin.h"
#include "metaserver/scheduler/scheduler.h"

namespace shoal::meta {
namespace {

const int kStopFiles = TestCap(500);          // the most files listed in one reply
constexpr size_t kStopNameBytes = 256 << 10;  // a reply also ends once its paths total this many bytes
// With at most this many chunks in the cluster, the check always walks all files.
const int64_t kAlwaysWalked = TestCap<int64_t>(1'000'000);
const size_t kSearchedAtOnce = TestCap<size_t>(2048);

}  // namespace

Status StopVisitor::BeginPage(const pb::SafeToStopRequest& request, pb::SafeToStopResponse* response) {
  stopped_.clear();
  for (const std::string& name : request.servers()) {
    TRY_ASSIGN(const ServerEntry* entry, FindServer(servers_, name));
    stopped_.insert(entry->id.value);
  }
  uint32_t left = 0;
  for (const auto& [id, entry] : servers_.registry().all()) {
    left += servers_.IsDependable(id.value) && !servers_.InMaintenance(entry) && !stopped_.contains(id.value);
  }
  response->set_servers_left(left);
  response->set_servers_needed(servers_.MinCopies(default_copies_));
  health_ = std::make_unique<ClusterHealth>(servers_, damage_);
  walks_ |= !request.without_count();
  response_ = response;
  bytes_ = 0;
  return {};
}

std::optional<ServerId> StopVisitor::NextToSearch() const {
  for (const auto& [id, entry] : servers_.registry().all()) {
    const bool helps = servers_.IsDependable(id.value) && !servers_.InMaintenance(entry) && entry.suspects() == 0 &&
                       !stopped_.contains(id.value);
    if (!helps && !searched_.contains(id)) return id;
  }
  for (const auto& [uuid, id] : servers_.registry().removed()) {
    if (!searched_.contains(id)) return id;
  }
  return std::nullopt;
}

Task<Result<Shortcut>> StopVisitor::TryShortcut(SteadyTime until) {
  // Walk all files if the cluster is small, or if any chunk may be damaged or under-replicated. Such a chunk may depend
  // on a retired replica (removed from the chunk, not yet deleted), which a scan of one server's chunks does not find.
  walks_ |= totals_.chunks <= kAlwaysWalked || damage_.loading || !damage_.bad.empty() ||
            !damage_.lost_blocks.empty() || scheduler_.repair_backlog() > 0 || scheduler_.repairs().left_out() > 0;
  if (!walks_ && !moment_) {
    const Status taken = co_await moment_.emplace().Take(moments_);
    walks_ = !taken;
  }
  auto judge = [this](ChunkId, const pb::ChunkRecord& record) {
    walks_ |= LeftIfWorse(record).has_value();
    return Status();
  };
  Status read;
  auto step = [&](leveldb::DB*) { read = moment_->VisitHeld(&place_, kSearchedAtOnce, judge); };
  while (!walks_) {
    if (background_.stopping()) co_return Fail(ErrorCode::kUnavailable, "the metaserver is stopping");
    if (place_.done) {
      const std::optional<ServerId> next = NextToSearch();
      if (!next) co_return Shortcut::kDone;
      searched_.insert(*next);
      place_ = {*next};
    }
    co_await moments_.thread().Run(step);
    walks_ |= !read;
    if (!walks_ && Now() >= until) co_return Shortcut::kGoesOn;
  }
  moment_.reset();
  co_return Shortcut::kWalk;
}

void StopVisitor::EndPage(const FileWalk&, pb::SafeToStopResponse* response) {
  response->set_files(files_);
  response->set_files_unreadable(unreadable_);
  response->set_files_one_copy(one_copy_);
}

void StopVisitor::BeginFile(const std::string& path, InodeId inode, const pb::InodeRecord&) {
  file_.set_path(path);
  file_.set_inode(inode.value);
  file_.set_copies_left(0);
  worse_ = false;
  files_++;
}

std::optional<uint32_t> StopVisitor::LeftIfWorse(const pb::ChunkRecord& record) const {
  if (!record.written()) return std::nullopt;
  ClusterHealth::Copies copies = health_->CopiesWithout(record, stopped_);
  const bool redundant = IsCoded(record) || record.copies() > 1;
  bool worse = copies.taken > 0 && (copies.left == 0 || (copies.lasting <= 1 && redundant));
  // A retired replica (removed from the chunk, not yet deleted) that has not been examined may have data that the
  // others have lost. So if the chunk lacks data, stopping that replica's server counts as leaving no copy.
  auto may_heal = [this](const pb::ReplicaRecord& retired) {
    return stopped_.contains(retired.server()) && (retired.absent() || !servers_.IsLive(retired.server()));
  };
  if ((!record.lost_blocks().empty() || copies.left == 0) && std::ranges::any_of(record.retired(), may_heal)) {
    worse = true;
    copies.left = 0;
  }
  if (!worse) return std::nullopt;
  return std::min(copies.left, 1u);
}

void StopVisitor::Chunk(uint64_t, ChunkId, const pb::ChunkRecord& record) {
  const std::optional<uint32_t> left = LeftIfWorse(record);
  if (!left || (worse_ && *left >= file_.copies_left())) return;
  file_.set_copies_left(*left);
  file_.set_coded(IsCoded(record));
  worse_ = true;
}

void StopVisitor::EndFile() {
  if (!worse_) return;
  (file_.copies_left() == 0 ? unreadable_ : one_copy_)++;
  bytes_ += file_.path().size();
  *response_->add_found() = file_;
}

bool StopVisitor::Full() const { return response_->found_size() >= kStopFiles || bytes_ >= kStopNameBytes; }

}  // namespace shoal::meta
