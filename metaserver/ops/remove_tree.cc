// REMOVE_TREE: removes a name and everything below it, like `rm -r`, over several calls. The server keeps no state
// between calls: each request says where to resume.
#include <sys/stat.h>

#include <algorithm>
#include <deque>
#include <span>

#include "common/base/test_cap.h"
#include "metaserver/ops/ops.h"
#include "metaserver/ops/parts.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/mode.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {
namespace {

const size_t kNamesInBatch = TestCap<size_t>(64);
const uint32_t kPageEntries = TestCap<uint32_t>(1024);
constexpr uint32_t kPageBytes = 128 << 10;
const int kMaxFailures = TestCap<int>(1000);  // a call returns once it has this many failures
constexpr size_t kMaxPath = 2000;  // bytes of a path in a failure report; a longer one loses its leading components
constexpr Duration kPartTime = 500ms;

// The result of removing a list of names from one directory, in order. `removed` has one status per name, but stops
// before the first subdirectory that must be emptied first (`below`).
struct Outcome {
  std::vector<Status> removed;
  InodeId below;  // the subdirectory to empty first, or 0
  uint64_t names = 0, bytes = 0;
};

Status RemoveOne(const Namespace& ns, View& view, const pb::UnlinkRequest& name, Outcome* outcome) {
  pb::UnlinkResponse response;
  Status removed = Unlink(ns, view, name, response);
  if (!removed && !view.abandoned() && removed.error().code == ErrorCode::kIsDirectory)
    removed = Rmdir(ns, view, name, response);
  if (!removed) return removed;
  ++outcome->names;
  if (response.attr().nlink() == 0) outcome->bytes += response.attr().size();
  return {};
}

// For a name that the caller may not remove, returns its inode if it is a non-empty directory, whose entries may still
// be removable. Otherwise returns 0.
Result<InodeId> BelowRefused(const Namespace& ns, View& view, InodeId directory, const std::string& name) {
  if (!NeedDirectory(ns, view, directory, kExecute)) return InodeId();
  TRY_ASSIGN(Dentry found, FindDentry(view, directory, name));
  if (!found) return InodeId();
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedNamed(view, found, name));
  if (!S_ISDIR(inode->mode())) return InodeId();
  TRY(ns.leases.ReadNames(view, view.session(), found.inode));
  return inode->entries() > 0 ? found.inode : InodeId();
}

// Removes `names` from `directory` in one transaction. If `expected` is not 0, a name is removed only if it refers to
// that inode. `emptied` means that the first name is a directory that was already emptied, so new entries in it are an
// error rather than a reason to descend again.
Status RemoveNames(const Namespace& ns, View& view, InodeId directory, std::span<const pb::DirEntry> names,
                   uint64_t expected, bool emptied, Outcome* outcome) {
  *outcome = {};
  // Check again, as the file system may have become read-only while this waited for a client to return a lease.
  TRY(ns.mode.Allows(pb::REMOVE_TREE));
  for (const pb::DirEntry& entry : names) {
    WantDentry(view, directory, entry.name());
    if (entry.inode()) view.Want<pb::InodeRecord>(InodeKey(InodeId(entry.inode())));
  }
  pb::UnlinkRequest request;
  request.set_parent(directory.value);
  request.mutable_remover()->set_process(view.session().value);
  for (const pb::DirEntry& entry : names) {
    request.set_name(entry.name());
    request.set_inode(expected ? expected : entry.inode());
    Status removed = RemoveOne(ns, view, request, outcome);
    if (view.abandoned()) return removed;
    const ErrorCode code = removed ? ErrorCode::kOk : removed.error().code;
    const bool was_below = emptied && outcome->removed.empty();
    if (code == ErrorCode::kNotEmpty && !was_below) {
      TRY_ASSIGN(Dentry found, FindDentry(view, directory, entry.name()));
      outcome->below = found.inode;
      return {};
    }
    if ((code == ErrorCode::kAccessDenied || code == ErrorCode::kNotPermitted) && !was_below) {
      TRY_ASSIGN(outcome->below, BelowRefused(ns, view, directory, entry.name()));
      if (outcome->below) return {};
    }
    // Somebody else has already removed the name, which counts as success.
    const bool gone = code == ErrorCode::kNotFound || code == ErrorCode::kStale;
    outcome->removed.push_back(gone ? Status() : removed);
  }
  return {};
}

std::vector<ColdKey> KeysOfEntries(InodeId directory, const pb::ReadDirResponse& page) {
  std::vector<ColdKey> keys;
  for (const pb::DirEntry& entry : page.entries()) {
    keys.push_back({DentryKey(directory, entry.cookie() & ~uint64_t{0xff}), &pb::DentryBucket::default_instance()});
    keys.push_back({InodeKey(InodeId(entry.inode())), &pb::InodeRecord::default_instance()});
  }
  return keys;
}

// Handles one REMOVE_TREE call. Lives in the coroutine that awaits it.
class TreeRemover {
 public:
  TreeRemover(const Namespace& ns, const pb::RemoveTreeRequest& request, pb::RemoveTreeResponse& response)
      : ns_(ns), request_(request), response_(response) {
    // Act without the caller's session. The client is not told which names are removed, so its leases must be recalled
    // like everybody else's, and it must get no new ones.
    caller_ = request.caller();
    caller_.clear_session();
    caller_.clear_sequence();
    for (const pb::TreePlace& place : request.places()) levels_.emplace_back().place = place;
  }
  Task<Result<TxnId>> Run(SteadyTime until);

 private:
  // A directory that is being emptied, and what comes next in it.
  struct Level {
    pb::TreePlace place;
    std::deque<pb::DirEntry> names;
    bool is_read = false;  // `names` reaches the end of the directory
  };

  Task<Status> Step();
  Task<Status> RemoveTop(bool emptied);
  Task<Status> ReadNames(Level* level);
  Task<Status> RemoveSome(Level* level);
  Task<Status> Execute(FunctionRef<Status(View&)> remove, const Outcome* outcome);
  void Leave();
  void Enter(InodeId directory, const std::string& name);
  void Failed(const std::string& name, const Error& error);

  const Namespace& ns_;
  const pb::RemoveTreeRequest& request_;
  pb::RemoveTreeResponse& response_;
  pb::Caller caller_;
  std::deque<Level> levels_;  // a deque, so that references stay valid as levels are added
  TxnId last_;
};

Task<Result<TxnId>> TreeRemover::Run(SteadyTime until) {
  if (levels_.empty()) {
    CO_TRY(co_await RemoveTop(false));
  }
  while (!levels_.empty()) {
    CO_TRY(co_await Step());
    if (std::chrono::steady_clock::now() >= until || response_.failures_size() >= kMaxFailures) break;
    if (ns_.driver.stopping()) co_return Fail(ErrorCode::kNotReady, "the metaserver is stopping");
  }
  for (Level& level : levels_) {
    if (!level.names.empty()) level.place.set_cookie(level.names.front().cookie());
    response_.add_places()->Swap(&level.place);
  }
  // Wait for durability, since no client could replay these removals after a power cut.
  CO_TRY(co_await ns_.commit.Wait(last_, CommitLevel::kDurable));
  co_return last_;
}

Task<Status> TreeRemover::Step() {
  Level* level = &levels_.back();
  if (level->names.empty() && !level->is_read) {
    CO_TRY(co_await ReadNames(level));
  }
  if (!level->names.empty()) co_return co_await RemoveSome(level);
  const bool failed = level->place.failed();
  levels_.pop_back();
  if (levels_.empty()) {
    if (!failed) co_return co_await RemoveTop(true);
    co_return Status();
  }
  level = &levels_.back();
  if (failed) {
    level->place.set_failed(true);
    if (!level->names.empty()) {
      level->names.pop_front();
    } else {
      // This call resumed an earlier one and has read no names here yet. Step past the subdirectory that failed.
      level->place.set_cookie(level->place.cookie() + 1);
    }
  } else {
    level->place.set_emptied(true);
  }
  co_return Status();
}

Task<Status> TreeRemover::Execute(FunctionRef<Status(View&)> remove, const Outcome* outcome) {
  const auto act = [&](View& view) {
    // Attribute the removal to the original caller, so that change feeds record that client's host and key name.
    view.ActFor(&request_.caller());
    return remove(view);
  };
  CO_TRY_ASSIGN(const TxnId done, co_await ns_.driver.SubmitFor(&caller_, act));
  last_ = std::max(last_, done);
  response_.set_removed(response_.removed() + outcome->names);
  response_.set_bytes(response_.bytes() + outcome->bytes);
  co_return Status();
}

// Removes the name given in the request, or starts to empty it if it is a non-empty directory.
Task<Status> TreeRemover::RemoveTop(bool emptied) {
  pb::DirEntry top;
  top.set_name(request_.name());
  Outcome outcome;
  const auto remove = [&](View& view) {
    return RemoveNames(ns_, view, InodeId(request_.parent()), std::span(&top, 1), request_.inode(), emptied, &outcome);
  };
  CO_TRY(co_await Execute(remove, &outcome));
  if (outcome.below) Enter(outcome.below, "");
  if (!outcome.removed.empty() && !outcome.removed[0]) Failed("", outcome.removed[0].error());
  co_return Status();
}

void TreeRemover::Enter(InodeId directory, const std::string& name) {
  Level& level = levels_.emplace_back();
  level.place.set_inode(directory.value);
  level.place.set_name(name);
}

void TreeRemover::Failed(const std::string& name, const Error& error) {
  pb::TreeFailure* failure = response_.add_failures();
  std::string path = name;
  auto level = levels_.rbegin();
  for (; level != levels_.rend() && path.size() < kMaxPath; ++level) {
    const std::string& above = level->place.name();
    if (!above.empty()) path = path.empty() ? above : above + "/" + path;
  }
  if (level != levels_.rend()) path = ".../" + path;
  failure->set_path(path);
  failure->set_error(static_cast<uint32_t>(error.code));
  failure->set_message(error.message);
  if (!levels_.empty()) levels_.back().place.set_failed(true);
}

// Reads the next page of the directory's names. The read also waits until the earlier removals are written to LevelDB's
// log, so at most one page of removals is waiting to be written.
Task<Status> TreeRemover::ReadNames(Level* level) {
  pb::ReadDirRequest request;
  *request.mutable_caller() = caller_;
  request.set_inode(level->place.inode());
  request.set_cookie(level->place.cookie() ? level->place.cookie() - 1 : 0);  // ReadDir starts after the cookie
  request.set_max_entries(kPageEntries);
  request.set_max_bytes(kPageBytes);
  pb::ReadDirResponse page;
  Result<TxnId> read = co_await ReadDir(ns_, request, page);
  level->is_read = !read || page.end();
  if (!read) {
    const ErrorCode code = read.error().code;
    const bool gone = code == ErrorCode::kStale || code == ErrorCode::kNotFound;
    if (!gone) Failed("", read.error());
    co_return Status();
  }
  const bool same = page.entries_size() > 0 && page.entries(0).cookie() == level->place.cookie();
  if (!same) level->place.set_emptied(false);
  // Only a prefetch: the removals will report any error.
  (void)co_await ns_.store.Fetch(KeysOfEntries(InodeId(request.inode()), page));
  for (pb::DirEntry& entry : *page.mutable_entries()) level->names.push_back(std::move(entry));
  if (!level->names.empty()) level->place.set_cookie(level->names.back().cookie() + 1);
  co_return Status();
}

Task<Status> TreeRemover::RemoveSome(Level* level) {
  const size_t count = std::min(level->names.size(), kNamesInBatch);
  const std::vector<pb::DirEntry> names(level->names.begin(), level->names.begin() + static_cast<ptrdiff_t>(count));
  const bool emptied = level->place.emptied();
  Outcome outcome;
  const auto remove = [&](View& view) {
    return RemoveNames(ns_, view, InodeId(level->place.inode()), names, 0, emptied, &outcome);
  };
  CO_TRY(co_await Execute(remove, &outcome));
  for (size_t i = 0; i < outcome.removed.size(); ++i) {
    if (!outcome.removed[i]) Failed(names[i].name(), outcome.removed[i].error());
    level->names.pop_front();
  }
  if (!outcome.removed.empty()) level->place.set_emptied(false);
  if (outcome.below) Enter(outcome.below, names[outcome.removed.size()].name());
  co_return Status();
}

}  // namespace

Task<Result<TxnId>> RemoveTreePart(const Namespace& ns, Duration time, const pb::RemoveTreeRequest& request,
                                   pb::RemoveTreeResponse& response) {
  TreeRemover remover(ns, request, response);
  co_return co_await remover.Run(std::chrono::steady_clock::now() + time);
}

Task<Result<TxnId>> RemoveTree(const Namespace& ns, const pb::RemoveTreeRequest& request,
                               pb::RemoveTreeResponse& response) {
  return RemoveTreePart(ns, kPartTime, request, response);
}

}  // namespace shoal::meta
