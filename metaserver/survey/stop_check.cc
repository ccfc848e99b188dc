#include "metaserver/survey/stop_check.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "metaserver/control/server_admin.h"

namespace shoal::meta {
namespace {

const int kStopFiles = TestCap(500);          // named in one answer
constexpr size_t kStopNameBytes = 256 << 10;  // of names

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
  response_ = response;
  bytes_ = 0;
  return {};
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

void StopVisitor::Chunk(uint64_t, ChunkId, const pb::ChunkRecord& record) {
  if (!record.written()) return;
  ClusterHealth::Copies copies = health_->CopiesWithout(record, stopped_);
  const bool redundant = IsCoded(record) || record.copies() > 1;
  bool worse = copies.taken > 0 && (copies.left == 0 || (copies.lasting <= 1 && redundant));
  // A former copy that has not been asked yet may have what the others have lost.
  auto may_heal = [this](const pb::ReplicaRecord& retired) {
    return stopped_.contains(retired.server()) && (retired.absent() || !servers_.IsLive(retired.server()));
  };
  if ((!record.lost_blocks().empty() || copies.left == 0) && std::ranges::any_of(record.retired(), may_heal)) {
    worse = true;
    copies.left = 0;
  }
  if (!worse) return;
  uint32_t left = std::min(copies.left, 1u);
  if (worse_ && left >= file_.copies_left()) return;
  file_.set_copies_left(left);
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
