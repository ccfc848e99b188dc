// shoal::File.
#include <fcntl.h>

#include <cerrno>
#include <cstring>

#include "client/api/shared.h"
#include "client/base/set_ids.h"
#include "common/base/loop_pool.h"

namespace shoal {

using api_internal::Closed;
using api_internal::FileCall;
using api_internal::FileState;
using api_internal::LongCall;
using api_internal::NotOpen;
using api_internal::RunOnFile;
using api_internal::Shared;
using api_internal::ToFileInfo;
using api_internal::ToFsResult;
using StatePtr = std::shared_ptr<FileState>;

namespace {

constexpr size_t kPiece = 1 << 20;        // of one write: what a request carries
constexpr size_t kWritePart = 4 << 20;    // that is copied at once
constexpr size_t kAppendPart = 16 << 20;  // that stays in one piece
constexpr size_t kReadPiece = 8 << 20;    // of one read
constexpr const char* kNotForWriting = "the file is not open for writing";

Task<Result<Payload>> ReadPiece(FileState* state, size_t length, uint64_t offset) {
  if (!state->handle) co_return Fail(Closed());
  FileCall call(state);
  if ((call.handle.flags() & O_ACCMODE) == O_WRONLY)
    co_return Fail(ErrorCode::kBadHandle, "the file is not open for reading");
  if (length == 0) co_return Payload();
  Shared& shared = *state->shared;
  co_return co_await shared.Reading(call.handle, shared.engine->Read(call.handle, offset, length));
}

size_t CopyOut(const Payload& payload, char* to) {
  size_t size = 0;
  for (const Buffer& part : payload) {
    std::memcpy(to + size, part.data(), part.size());
    size += part.size();
  }
  return size;
}

Task<Result<size_t>> DoRead(FileState* state, char* to, size_t length, uint64_t offset) {
  if (!state->handle) co_return Fail(Closed());
  FileCall call(state);
  LoopPool& workers = state->shared->engine->workers();
  size_t done = 0;
  do {
    const size_t piece = std::min(length - done, kReadPiece);
    CO_TRY_ASSIGN(const Payload got, co_await ReadPiece(state, piece, offset + done));
    const size_t size = PayloadSize(got);
    auto copy = [&] { return CopyOut(got, to + done); };
    if (workers.Suits(size)) co_await workers.Run(&copy);
    else copy();
    done += size;
    if (size < piece) break;
  } while (done < length);
  co_return done;
}

// The next part of what is written. Its pieces end at whole MiBs of the file, so that they are sent as they are; at the
// end of a file, wherever that is, others may write between two pieces.
std::vector<Buffer> CopyIn(const FileState& state, const char* from, size_t length, uint64_t offset) {
  std::vector<Buffer> pieces;
  if (state.appends) {
    pieces.push_back(Buffer::CopyOf({from, std::min(length, kAppendPart)}));
    return pieces;
  }
  for (size_t done = 0; done < length && done < kWritePart;) {
    const size_t piece = std::min(length - done, kPiece - (offset + done) % kPiece);
    pieces.push_back(Buffer::CopyOf({from + done, piece}));
    done += piece;
  }
  return pieces;
}

Task<Result<size_t>> WritePieces(FileState* state, std::vector<Buffer> pieces, uint64_t offset) {
  if (!state->handle) co_return Fail(Closed());
  FileCall call(state);
  if (!state->writes) co_return Fail(ErrorCode::kBadHandle, kNotForWriting);
  client::WriteHow how;
  how.kill_suid_sgid = !client::MayKeepSetIds(call.handle.cred());
  size_t done = 0;
  for (Buffer& piece : pieces) {
    const size_t size = piece.size();
    CO_TRY(co_await state->shared->engine->Write(call.handle, offset + done, std::move(piece), how));
    done += size;
  }
  co_return done;
}

// `pieces`: the first part.
Task<Result<size_t>> WriteParts(FileState* state, std::vector<Buffer> pieces, const char* from, size_t length,
                                uint64_t offset) {
  if (!state->handle) co_return Fail(Closed());
  FileCall call(state);
  co_await state->write_turn.Acquire();
  Result<size_t> written = 0;
  for (size_t done = 0; written && done < length; done += written.value_or(0)) {
    std::vector<Buffer> part;
    if (done == 0) part.swap(pieces);
    else part = CopyIn(*state, from + done, length - done, offset + done);
    written = co_await WritePieces(state, std::move(part), offset + done);
  }
  state->write_turn.Release();
  if (written) written = length;
  co_return written;
}

// The caller's thread copies the first part. On a worker, later calls would overtake this one.
Task<Result<size_t>> DoWrite(FileState* state, const char* from, size_t length, uint64_t offset) {
  return WriteParts(state, CopyIn(*state, from, length, offset), from, length, offset);
}

Task<Result<uint64_t>> DoAppend(FileState* state, Buffer record) {
  if (!state->handle) co_return Fail(Closed());
  FileCall call(state);
  co_return co_await state->shared->engine->Append(call.handle, std::move(record));
}

enum class Out { kFlush, kSync, kDataSync };

Task<Status> WriteOut(FileState* state, Out how) {
  if (!state->handle) co_return Fail(Closed());
  FileCall call(state);
  co_await state->write_turn.Acquire();
  state->write_turn.Release();
  if (how == Out::kFlush) co_return co_await state->shared->engine->Flush(call.handle);
  co_return co_await state->shared->engine->Fsync(call.handle, how == Out::kDataSync);
}

Task<Result<FileInfo>> DoStat(FileState* state) {
  if (!state->handle) co_return Fail(Closed());
  FileCall call(state);
  Shared& shared = *state->shared;
  CO_TRY_ASSIGN(const client::Attr attr, co_await shared.engine->GetAttr(shared.cred, call.handle.inode()));
  co_return ToFileInfo(attr);
}

Task<Status> DoTruncate(FileState* state, uint64_t size) {
  if (!state->handle) co_return Fail(Closed());
  FileCall call(state);
  if (!state->writes) co_return Fail(ErrorCode::kInvalidArgument, kNotForWriting);
  Shared& shared = *state->shared;
  client::AttrChange change;
  change.size = size;
  CO_TRY(co_await shared.engine->SetAttr(shared.cred, call.handle.inode(), change, &call.handle));
  co_return Status{};
}

// `heard`: somebody gets the answer.
Task<Status> DoClose(FileState* state, bool heard) {
  while (state->calls > 0) co_await state->ended.Wait();
  client::HandlePtr handle = std::move(state->handle);
  if (!handle) co_return Status{};
  Shared& shared = *state->shared;
  for (int kind = 0; kind < 2; ++kind) {
    const bool flock = kind == 1;
    if (!shared.engine->HoldsLocks(handle->inode(), state->lock_owner, flock)) continue;
    const client::LockRange all;
    (void)co_await shared.engine->Unlock(shared.cred, handle->inode(), state->lock_owner, flock, all);
  }
  co_return co_await shared.engine->Release(std::move(handle), heard);
}

bool MayCloseBehind(const FileState& state) {
  const Shared& shared = *state.shared;
  if (state.locked || shared.left) return false;
  return !state.writes || (!shared.flush_on_close && !shared.ended);
}

// For somebody who does not wait.
Task<Status> CloseBehind(FileState* state) {
  if (!state->writes) co_return co_await DoClose(state, false);
  state->shared->closing.Begin();
  Status closed = co_await DoClose(state, false);
  state->shared->closing.End(ToFsResult(closed));
  co_return closed;
}

// Runs a task whose result goes to a callback; keeps the file's state until then.
template <typename T>
task_internal::Detached Deliver(StatePtr state, Task<Result<T>> task, std::function<void(FsResult<T>)> done) {
  const SteadyTime began = Now();
  Result<T> result = co_await task;
  api_internal::LogIfSlow(*state->shared->engine, began);
  done(ToFsResult(std::move(result)));
  state.reset();
}

template <typename T>
void Post(const StatePtr& state, Task<Result<T>> task, std::function<void(FsResult<T>)> done) {
  auto driver = Deliver(state, std::move(task), std::move(done)).handle;
  state->shared->link->loop.Post([driver] { driver.resume(); });
}

// RunOnFile without waiting.
template <typename T, typename... Parameters, typename... Arguments>
void Start(const StatePtr& state, std::function<void(FsResult<T>)> done,
           Task<Result<T>> (*task)(FileState*, Parameters...), Arguments... arguments) {
  if (!state) return done(NotOpen());
  if (const char* why = state->shared->WhyRefused())
    return done(api_internal::Refused<FsResult<T>>(ErrorCode::kCancelled, why));
  Post(state, task(state.get(), arguments...), std::move(done));
}

// `begin` starts a call with the callback that it is given.
template <typename T, typename Begin>
std::future<T> AsFuture(Begin begin) {
  auto promise = std::make_shared<std::promise<T>>();
  std::future<T> future = promise->get_future();
  begin([promise](T result) { promise->set_value(std::move(result)); });
  return future;
}

}  // namespace

Task<Status> api_internal::FlushFile(FileState* state) { return WriteOut(state, Out::kFlush); }

File::File(File&&) noexcept = default;

File& File::operator=(File&& other) noexcept {
  if (this != &other) {
    (void)Close();
    state_ = std::move(other.state_);
  }
  return *this;
}

File::~File() { (void)Close(); }

uint64_t File::inode() const { return state_ ? state_->handle->inode().value : 0; }

// The copies are made on the caller's thread, beside the loop's work.
FsResult<size_t> File::Pread(void* to, size_t length, uint64_t offset) const {
  if (!state_) return NotOpen();
  const LongCall call;
  const StatePtr state = state_;  // another thread may close it
  size_t done = 0;
  do {
    const size_t piece = std::min(length - done, kReadPiece);
    TRY_ASSIGN(const Payload got, RunOnFile(state, nullptr, ReadPiece, piece, offset + done));
    const size_t size = CopyOut(got, static_cast<char*>(to) + done);
    done += size;
    if (size < piece) break;
  } while (done < length);
  return done;
}

FsResult<size_t> File::Pwrite(const void* from, size_t length, uint64_t offset) {
  if (!state_) return NotOpen();
  const LongCall call;
  const StatePtr state = state_;
  size_t done = 0;
  do {
    std::vector<Buffer> pieces = CopyIn(*state, static_cast<const char*>(from) + done, length - done, offset + done);
    TRY_ASSIGN(const size_t written, RunOnFile(state, nullptr, WritePieces, std::move(pieces), offset + done));
    done += written;
  } while (done < length);
  return done;
}

FsResult<uint64_t> File::Append(const void* from, size_t length) {
  if (!state_) return NotOpen();
  return RunOnFile(state_, nullptr, DoAppend, Buffer::CopyOf({static_cast<const char*>(from), length}));
}

std::future<FsResult<size_t>> File::PreadAsync(void* to, size_t length, uint64_t offset) const {
  return AsFuture<FsResult<size_t>>([&](Done done) { PreadAsync(to, length, offset, std::move(done)); });
}

std::future<FsResult<size_t>> File::PwriteAsync(const void* from, size_t length, uint64_t offset) {
  return AsFuture<FsResult<size_t>>([&](Done done) { PwriteAsync(from, length, offset, std::move(done)); });
}

std::future<FsStatus> File::FsyncAsync() {
  return AsFuture<FsStatus>([&](auto done) { FsyncAsync(std::move(done)); });
}

void File::PreadAsync(void* to, size_t length, uint64_t offset, Done done) const {
  Start(state_, std::move(done), DoRead, static_cast<char*>(to), length, offset);
}

void File::PwriteAsync(const void* from, size_t length, uint64_t offset, Done done) {
  Start(state_, std::move(done), DoWrite, static_cast<const char*>(from), length, offset);
}

void File::FsyncAsync(std::function<void(FsStatus)> done) { Start(state_, std::move(done), WriteOut, Out::kSync); }

FsResult<uint64_t> File::Size() const {
  TRY_ASSIGN(const FileInfo info, Stat());
  return info.size;
}

FsResult<FileInfo> File::Stat() const { return RunOnFile(state_, nullptr, DoStat); }
FsStatus File::Truncate(uint64_t size) { return RunOnFile(state_, nullptr, DoTruncate, size); }
FsStatus File::Flush() { return RunOnFile(state_, nullptr, WriteOut, Out::kFlush); }
FsStatus File::Fsync() { return RunOnFile(state_, nullptr, WriteOut, Out::kSync); }
FsStatus File::DataSync() { return RunOnFile(state_, nullptr, WriteOut, Out::kDataSync); }

FsStatus File::Close() {
  if (!state_) return {};
  StatePtr state = std::move(state_);
  const std::shared_ptr<Shared> shared = state->shared;
  if (getpid() != shared->link->process) {
    new StatePtr(std::move(state));  // never destroyed: it is the parent's
  } else if (MayCloseBehind(*state)) {
    Post<void>(state, CloseBehind(state.get()), [](const FsStatus&) {});
    return {};
  }
  return ToFsResult(shared->link->Run(DoClose(state.get(), true), state));
}

}  // namespace shoal
