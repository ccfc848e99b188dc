#include "metaserver/sessions/known_files.h"

#include <ranges>
#include <utility>

#include "common/proto/lease.pb.h"

namespace shoal::meta {
namespace {

// A mount that has removed a file itself reports the kernel's FORGET within this time, and then needs no notice.
constexpr Duration kNoticeAfter = 25ms;
constexpr Duration kRemindEvery = 2s;
constexpr size_t kFilesInNotice = 16384;

}  // namespace

void KnownFiles::Remove(SessionId session, InodeId file) {
  table_.Set(session, file, LeaseMode::kNone);
  StopTelling(session, file);
}

void KnownFiles::Named(InodeId file) {
  for (const LeaseHolder& holder : table_.Holders(file)) StopTelling(holder.session, file);
}

void KnownFiles::StopTelling(SessionId session, InodeId file) {
  for (FilesBySession* files : {&orphans_, &untold_}) {
    const auto kept = files->find(session);
    if (kept != files->end() && kept->second.erase(file) > 0 && kept->second.empty()) files->erase(kept);
  }
}

void KnownFiles::Orphaned(InodeId file) {
  for (const LeaseHolder& holder : table_.Holders(file)) {
    if (orphans_[holder.session].insert(file).second) untold_[holder.session].insert(file);
  }
  if (untold_.empty() || notice_ || stopped_) return;
  notice_ = loop_.RunAfter(kNoticeAfter, [this] {
    notice_.reset();
    Tell(std::exchange(untold_, {}));
    if (!reminder_) RemindLater();
  });
}

void KnownFiles::RemindLater() {
  reminder_.reset();
  if (orphans_.empty()) return;
  reminder_ = loop_.RunAfter(kRemindEvery, [this] {
    Tell(orphans_);
    RemindLater();
  });
}

// Awaits no answer: a holder lets go by RELEASE, and a notice that is lost is repeated.
void KnownFiles::Tell(const FilesBySession& files) {
  for (const auto& [id, removed] : files) {
    const Session* session = sessions_.Find(id);
    const std::shared_ptr<Connection> connection = session ? session->connection.lock() : nullptr;
    if (!connection || connection->closed()) continue;
    for (const auto& some : removed | std::views::chunk(kFilesInNotice)) {
      pb::RecallLeasesRequest notice;
      for (const InodeId file : some) notice.add_removed(file.value);
      static_cast<void>(connection->Call(pb::RECALL_LEASES, notice, Payload(), kRemindEvery));
    }
  }
}

void KnownFiles::DropInode(InodeId file) {
  while (Contains(file)) Remove(table_.Holders(file).back().session, file);
}

std::unordered_set<InodeId> KnownFiles::DropSession(SessionId session) {
  table_.DropSession(session);
  untold_.erase(session);
  auto kept = orphans_.extract(session);
  return kept ? std::move(kept.mapped()) : std::unordered_set<InodeId>();
}

void KnownFiles::Stop() {
  stopped_ = true;
  notice_.reset();
  reminder_.reset();
}

}  // namespace shoal::meta
