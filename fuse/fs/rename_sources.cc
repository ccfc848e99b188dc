#include "fuse/fs/rename_sources.h"

#include <linux/fuse.h>
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

constexpr Duration kSweepSourcesEvery = 20ms;
// How long a lookup waits for a barrier. If the barrier is only late, a system call walks its path once more.
constexpr Duration kBarrierPasses = 20ms;
constexpr Duration kRenameTakes = 1s;  // assumed where the kernel has no barriers
constexpr size_t kLargestBatch = 10'000;
// Only this many of a file's most recently found names count, since each lookup of the file checks all of them.
constexpr size_t kMostLinks = 16;
// How often two names of a file that keeps changing are looked up in turn, before both count as its links.
constexpr int kLooksAtLinks = 5;

}  // namespace

void RenameSources::Inherit() {
  for (const Record& record : fs_.ledger().Inherit(RecordKind::kSource)) {
    const SavedName& saved = record.body<SavedName>();
    AddUnowned(NewSource(InodeId(saved.directory), record.text<SavedName>(), InodeId(saved.inode)));
  }
}

RenameSources::Source RenameSources::NewSource(InodeId directory, const std::string& name, InodeId inode) {
  Record saved = fs_.ledger().Put(RecordKind::kSource, SavedName{directory.value, inode.value}, name);
  return {.directory = directory,
          .name = name,
          .inode = inode,
          .serial = ++serial_,
          .saved = std::make_shared<Record>(std::move(saved))};
}

RenameSources::Thread& RenameSources::Asks(uint32_t thread, InodeId parent, const std::string& name) {
  Thread& asker = threads_[thread];
  if (!asker.last.Is(parent, name)) asker.before = std::move(asker.last);
  asker.last = {.directory = parent, .name = name};
  asker.is_idle = false;
  SweepSoon();
  return asker;
}

void RenameSources::Missing(InodeId parent, const std::string& name, uint32_t thread) {
  if (threads_.contains(thread)) Asks(thread, parent, name).is_retrying = false;  // a path walk ends at a missing name
}

Task<RenameSources::Answer> RenameSources::Found(const client::Cred& cred, InodeId parent, const std::string& name,
                                                 const client::Attr& attr, uint32_t thread) {
  if (name == "..") co_return Answer::kInode;
  if (thread != 0) Asks(thread, parent, name);
  fs_.caches().ReportOutdatedNames();
  const std::vector<Source> sources = SourcesOf(attr.inode, parent, name, thread);
  for (const Source& source : sources) {
    if (!co_await HasMoved(cred, source, parent, name, attr)) continue;
    if (!co_await StaysLocked(source.batch)) continue;
    // Where threads can't be told apart, this may well be a link or a mkdir, which would pass ESTALE on to its caller.
    if (thread == 0 || source.serial != threads_[thread].before.serial) co_return Answer::kPlaceholder;
    if (std::exchange(Asks(thread, parent, name).is_retrying, true)) co_return Answer::kPlaceholder;
    fs_.caches().DropAttributes(parent);  // so that the second walk begins with a GETATTR
    co_return Answer::kStale;
  }
  Source found = NewSource(parent, name, attr.inode);
  if (thread == 0) AddUnowned(std::move(found));
  else Asks(thread, parent, name).last = std::move(found);
  co_return Answer::kInode;
}

// Returns the other names under which a rename by `thread` to `name` may hold `inode`. Each of them has a batch.
std::vector<RenameSources::Source> RenameSources::SourcesOf(InodeId inode, InodeId parent, const std::string& name,
                                                            uint32_t thread) {
  std::vector<Source> sources;
  const auto add = [&](Source& source) {
    if (source.inode != inode || source.IsOver() || source.Is(parent, name) || source.not_into == parent) return;
    if (!source.batch) source.batch = OpenBatch(source.directory);
    sources.push_back(source);
  };
  if (thread != 0) add(threads_[thread].before);
  if (const auto found = unowned_.find(inode); found != unowned_.end()) std::ranges::for_each(found->second, add);
  return sources;
}

// Returns whether `source` and `name`, at which `attr` was just found, may not be two links of the file at one time.
Task<bool> RenameSources::HasMoved(const client::Cred& cred, const Source& source, InodeId parent,
                                   const std::string& name, client::Attr attr) {
  if (S_ISDIR(attr.mode) || attr.nlink < 2) co_return true;
  // The file may have moved back by now. So both names must lead to it with no change of the file in between.
  for (int look = 0; look < kLooksAtLinks; ++look) {
    const bool at_source = look % 2 == 0;
    const std::string& asked = at_source ? source.name : name;
    const Result<client::Attr> again = co_await fs_.engine().Lookup(cred, at_source ? source.directory : parent, asked);
    if (!again) co_return again.error().code != ErrorCode::kAccessDenied;  // or this caller can't have found the source
    if (again->inode != attr.inode) co_return true;
    if (std::exchange(attr.change, again->change) == again->change) break;
  }
  co_return false;
}

// Returns whether the batch's directory stays locked, as it would by a rename. So it does by a lookup of a name that
// the kernel has no entry for.
Task<bool> RenameSources::StaysLocked(BatchPtr batch) {
  if (batch->sent == SteadyTime() && !batch->IsOver()) SendBarrier(batch);
  const Duration left = batch->sent + kBarrierPasses - std::chrono::steady_clock::now();
  if (batch->barrier && !batch->IsOver() && left > Duration()) {
    const Notifications sent = {batch->barrier};
    co_await fs_.caches().notifier().Await(sent, left);
  }
  co_return !batch->IsOver();
}

uint64_t RenameSources::NewPlaceholder(InodeId parent, InodeId inode, uint64_t unique) {
  const uint64_t node = kFirstPlaceholder | unique;
  placeholders_[node] = {parent, inode, ++serial_};
  return node;
}

// The kernel has entered the placeholder into its directory, under that directory's lock. So any rename into it that
// had found its source earlier has found its target too.
void RenameSources::Used(uint64_t placeholder) {
  const auto used = placeholders_.find(placeholder);
  if (used == placeholders_.end()) return;
  const auto sources = unowned_.find(used->second.inode);
  if (sources == unowned_.end()) return;
  for (Source& source : sources->second) {
    if (source.serial < used->second.serial) source.not_into = used->second.directory;
  }
}

InodeId RenameSources::Began(uint32_t opcode, uint64_t node) {
  constexpr uint32_t kLocking[] = {FUSE_LOOKUP, FUSE_READDIR, FUSE_READDIRPLUS, FUSE_CREATE, FUSE_MKNOD,
                                   FUSE_MKDIR,  FUSE_SYMLINK, FUSE_LINK,        FUSE_UNLINK, FUSE_RMDIR,
                                   FUSE_RENAME, FUSE_RENAME2, FUSE_FSYNCDIR};
  if (std::ranges::count(kLocking, opcode) == 0) return {};
  const InodeId directory = fs_.InodeOf(node);
  ++lockers_[directory];
  return directory;
}

void RenameSources::WentOn(uint32_t thread) {
  if (const auto found = threads_.find(thread); found != threads_.end()) found->second.last = found->second.before = {};
}

void RenameSources::Locked(InodeId directory) {
  for (auto& [id, thread] : threads_) {
    for (Source* source : {&thread.last, &thread.before}) {
      if (source->directory == directory) *source = {};
    }
  }
  if (auto open = open_.extract(directory)) closed_.insert(std::move(open));
  for (const BatchPtr& batch : ClosedIn(directory)) batch->overtaken = true;
}

void RenameSources::Unexpired(InodeId directory, const std::vector<std::pair<std::string, InodeId>>& names) {
  for (const auto& [name, inode] : names) AddUnowned(NewSource(directory, name, inode));
  if (!names.empty()) SendBarrierIfHarmless(OpenBatch(directory));
}

void RenameSources::AddUnowned(Source source) {
  source.batch = OpenBatch(source.directory);
  std::vector<Source>& sources = unowned_[source.inode];
  if (std::ranges::find(sources, source.batch, &Source::batch) == sources.end())
    source.batch->inodes.push_back(source.inode);
  std::erase_if(sources, [&](const Source& one) { return one.Is(source.directory, source.name); });
  if (sources.size() >= kMostLinks) sources.erase(sources.begin());
  sources.push_back(std::move(source));
}

const RenameSources::BatchPtr& RenameSources::OpenBatch(InodeId directory) {
  BatchPtr& batch = open_[directory];
  if (!batch) (batch = std::make_shared<Batch>())->directory = directory;
  SweepSoon();
  return batch;
}

void RenameSources::SendBarrier(BatchPtr batch) {
  if (fs_.caches().HasBarriers()) batch->barrier = fs_.caches().notifier().Barrier(fs_.NodesOf(batch->directory));
  batch->sent = std::chrono::steady_clock::now();
  open_.erase(batch->directory);
  closed_.emplace(batch->directory, batch);
}

// A barrier that waits behind a slow request makes all later lookups in the directory wait too, and takes a thread.
void RenameSources::SendBarrierIfHarmless(BatchPtr batch) {
  if (lockers_.contains(batch->directory) && batch->inodes.size() < kLargestBatch) return;
  if (std::ranges::all_of(ClosedIn(batch->directory), &Batch::IsOver)) SendBarrier(std::move(batch));
}

void RenameSources::SweepSoon() {
  if (!sweep_ && !stopped_) sweep_ = fs_.loop().RunAfter(kSweepSourcesEvery, [this] { Sweep(); });
}

// Clears the names that no request has cleared, so that a file that moves later on needs no placeholder.
void RenameSources::Sweep() {
  const SteadyTime long_ago = std::chrono::steady_clock::now() - kRenameTakes;
  for (const auto& [directory, batch] : closed_) {
    batch->overtaken |= !batch->barrier && batch->sent < long_ago && !lockers_.contains(directory);
    if (!batch->IsOver()) continue;
    for (const InodeId inode : batch->inodes) {
      const auto found = unowned_.find(inode);
      if (found == unowned_.end()) continue;
      std::erase_if(found->second, [](const Source& one) { return one.IsOver(); });
      if (found->second.empty()) unowned_.erase(found);
    }
  }
  std::erase_if(closed_, [](const auto& one) { return one.second->IsOver(); });
  std::erase_if(threads_, [](const auto& one) {
    return one.second.is_idle && one.second.last.IsOver() && one.second.before.IsOver();
  });
  for (auto& [id, thread] : threads_) {
    if (!std::exchange(thread.is_idle, true)) continue;
    for (Source* source : {&thread.last, &thread.before}) {
      if (source->inode && !source->batch) source->batch = OpenBatch(source->directory);
    }
  }
  std::vector<BatchPtr> open;
  for (const auto& [directory, batch] : open_) open.push_back(batch);
  for (BatchPtr& batch : open) SendBarrierIfHarmless(std::move(batch));
  sweep_.reset();
  if (!threads_.empty() || !open_.empty() || !closed_.empty()) SweepSoon();
}

void RenameSources::Stop() {
  stopped_ = true;
  sweep_.reset();
}

}  // namespace shoal::fuse
