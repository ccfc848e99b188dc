#include "client/cache/open_files.h"

#include <fcntl.h>

#include <algorithm>

#include "common/base/log.h"

namespace shoal::client {
namespace {
constexpr uint64_t kFirstExtents = 8;  // an answer to an open or lookup locates at most this many leading chunks
}  // namespace

// Caches the chunk locations in `answer`. Any of the file's first kFirstExtents chunks that it doesn't list is a hole.
template <typename Answer>
void OpenFiles::TakeExtents(InodeState& state, const Answer& answer) {
  for (const pb::Extent& extent : answer.extents()) locator_.Put(state, extent);
  state.locations.FillHoles(std::min((answer.attr().size() + kChunkSize - 1) / kChunkSize, kFirstExtents));
}

HandlePtr OpenFiles::NewHandle(const StatePtr& state, const Cred& cred, int flags) {
  HandlePtr handle(new Handle);
  handle->inode_ = state->inode;
  handle->flags_ = flags;
  handle->cred_ = cred;
  handle->state_ = state;
  state->opens.Add();
  if (handle->writes() || state->opens.count() == 1) state->cred = cred;
  state->reader = cred.uid;
  if (state->opens.count() == 1) state->write_openers.clear();
  if (handle->writes()) state->write_openers.insert(cred.uid);
  if (handle->writes() && state->write_handles == 0) core_.session.BeganWriting(state->inode);
  state->write_handles += handle->writes();
  state->exec_handles += handle->executes();
  state->Record();
  return handle;
}

HandlePtr OpenFiles::MakeHandle(const StatePtr& state, const Cred& cred, int flags) {
  HandlePtr handle = NewHandle(state, cred, flags);
  const uint64_t errors = handle->writes() ? state->errors.unheard_place() : state->errors.count();
  handle->errors_seen_ = handle->errors_at_open_ = errors;
  JournalEntry entry;
  if (core_.journal) {
    pb::Caller opener;
    Session::FillCaller(&opener, cred);
    handle->id_ = core_.next_seq++;
    const HandleRecord record{handle->id_, state->inode.value, static_cast<uint32_t>(flags), errors, errors};
    entry = core_.journal->Add(record, opener.SerializeAsString());
    handle->errors_seen_.Attach(entry.As<HandleRecord>().errors_seen);
  }
  handle->number_ = state->lock_users.AddHandle(std::move(entry));
  return handle;
}

HandlePtr OpenFiles::InheritHandle(JournalEntry entry) {
  HandleRecord& record = entry.As<HandleRecord>();
  pb::Caller opener;
  CHECK(opener.ParseFromString(std::string(entry.Tail<HandleRecord>())));
  const StatePtr state = core_.State(InodeId(record.inode));
  HandlePtr handle = NewHandle(state, Session::CredOf(opener), static_cast<int>(record.flags));
  handle->id_ = record.id;
  handle->errors_at_open_ = record.errors_at_open;
  handle->errors_seen_.Attach(record.errors_seen);
  handle->number_ = state->lock_users.InheritHandle(std::move(entry));
  return handle;
}

void OpenFiles::End(StatePtr state, bool writes) {
  const bool last_writer = writes && --state->write_handles == 0;
  core_.tasks.Spawn(EndOpen(std::move(state), last_writer));
}

Task<void> OpenFiles::EndOpen(StatePtr state, bool last_writer) {
  const auto ends_writing = [&] { return last_writer && state->write_handles == 0; };
  // Before the last close, or the last writer's close, wait for a running commit (the request that reports the file's
  // new size). Once the file is closed, the metaserver would check the commit against the file's permissions. Also, the
  // log of changes (the change feed) must show the commit before the close.
  while ((state->opens.count() == 1 || ends_writing()) && state->uncommitted.IsUnderWay())
    co_await state->progress.Wait();
  const bool reported = !state->opens.DropUnreported();
  // Wait until the open's report is answered, so that the close can't reach the metaserver first.
  if (reported && state->opens.HasReports()) (void)co_await core_.OpensReported(state);
  // Once the file is no longer open for writing, forget the permissions to write its chunks (grants), because the
  // metaserver assumes that the client has given them up.
  const bool written = ends_writing() && state->IsClean();
  if (state->opens.Remove() || written) state->locations.DropGrants();
  if (written) core_.session.EndedWriting(state->inode);
  if (reported) core_.session.Released(state->inode);
  core_.DropIfUnused(state);
}

void OpenFiles::TakeAnswer(InodeState& state, const pb::OpenResponse& response) {
  core_.space.HearOnOpen(response.spacious());
  TakeExtents(state, response);
}

void OpenFiles::Expect(const pb::AttrResponse& found) {
  const StatePtr state = core_.State(InodeId(found.attr().inode()));
  TakeExtents(*state, found);
  // If nothing uses the state, free it. Its chunk locations stay cached with the file's lease, for the next open.
  core_.DropIfUnused(state);
}

// ---- reporting opens to the metaserver ----

void OpenFiles::Report(const StatePtr& state, const Cred& cred, int flags) {
  core_.tasks.Spawn(SendReport(state, cred, flags));
}

void OpenFiles::ReportLater(const StatePtr& state, const Cred& cred) {
  state->opens.AddUnreported(cred);
  report_later_.push_back(state->inode);
}

void OpenFiles::ReportLate(const StatePtr& state) {
  for (const Cred& cred : state->opens.TakeUnreported()) Report(state, cred, O_RDONLY);
}

void OpenFiles::ReportAllLate() {
  for (InodeId inode : std::exchange(report_later_, {})) {
    if (StatePtr state = core_.Find(inode)) ReportLate(state);
  }
}

Task<void> OpenFiles::ReportBeforeRemoval(const InodeId* inode) {
  if (!inode) {
    ReportAllLate();
    while (unanswered_ > 0) co_await answered_.Wait();
    co_return;
  }
  StatePtr state = *inode ? core_.Find(*inode) : nullptr;
  if (state) ReportLate(state);
  while (state && state->opens.HasUnorderedReports()) co_await state->progress.Wait();
}

Task<void> OpenFiles::SendReport(StatePtr state, Cred cred, int flags) {
  const uint64_t report = state->opens.BeginReport(false);
  ++unanswered_;
  pb::OpenRequest request;
  request.set_inode(state->inode.value);
  request.set_flags(static_cast<uint32_t>(flags & O_ACCMODE));
  request.set_answered(true);
  const uint64_t since = core_.leases.Now();
  Result<pb::OpenResponse> response =
      co_await core_.session.Call<pb::OpenResponse>(pb::OPEN, request, cred, CallKind::kEarlyOpen);
  state->opens.EndReport(report);
  if (--unanswered_ == 0) answered_.WakeAll();
  if (response) {
    ApplyAttr(*state, core_.AttrOf(response->attr(), since));
    TakeAnswer(*state, *response);
  } else {
    LogWarning("inode {:x} was opened under a lease, but the metaserver refused it: {}", state->inode.value,
               ToString(response.error()));
  }
  state->progress.WakeAll();
}

// ---- predicting whether new files will be written ----

void OpenFiles::GotData(InodeState& state) {
  if (std::exchange(state.made_here, false)) expect_data_ = std::min(expect_data_ + 1, 4);
}

void OpenFiles::GotNone(InodeState& state) {
  if (std::exchange(state.made_here, false)) expect_data_ = std::max(expect_data_ - 1, -2);
}

}  // namespace shoal::client
