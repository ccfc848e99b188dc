// What the public API's objects share: the connection, and the way from paths to inodes.
#pragma once

#include <fcntl.h>
#include <unistd.h>

#include <atomic>
#include <map>
#include <mutex>
#include <vector>

#include "client/api/waiting.h"
#include "client/engine.h"
#include "client/include/shoal/file_system.h"
#include "client/ops/access_times.h"
#include "common/base/semaphore.h"

namespace shoal {
// So that TRY passes an FsError on, as it does an Error.
inline std::unexpected<FsError> Fail(FsError error) { return std::unexpected(std::move(error)); }
}  // namespace shoal

namespace shoal::api_internal {

inline constexpr int kMaxLinks = 40;  // that are followed in one path

FsError ToFsError(const Error& error);
FileInfo ToFileInfo(const client::Attr& attr);
uint32_t ToTypeBits(FileType type);  // S_IFREG and the like
inline FileTime ToFileTime(int64_t ns) { return FileTime(std::chrono::nanoseconds(ns)); }
template <typename T>
std::unexpected<FsError> Failed(const Result<T>& result) {
  return std::unexpected(ToFsError(result.error()));
}
template <typename T>
FsResult<T> ToFsResult(Result<T> result) {
  if (!result) return Failed(result);
  if constexpr (std::is_void_v<T>) return {};
  else return std::move(*result);
}
// The same without the value.
template <typename T>
FsStatus ToFsStatus(const Result<T>& result) {
  return result ? FsStatus() : Failed(result);
}

// A call that can't be made, as the result that it would have.
template <typename T>
T Refused(ErrorCode code, const char* why) {
  const Error error{code, why};
  if constexpr (std::is_same_v<typename T::error_type, FsError>) {
    return std::unexpected(ToFsError(error));
  } else {
    return Fail(error);
  }
}

// Flags, environment and file, as the contract of the command line has it: a member that is set beats SHOAL_META,
// which beats the file.
Result<client::ClientOptions> MakeOptions(const ConnectOptions& options);
client::Cred MakeCred(const ConnectOptions& options);

// One connection: a thread with its loop, and the engine on it. Owner: the Shareds that use it, and calls that were
// given up. Any thread may call it. In a child of its process nothing of it works: calls fail at once with kCancelled,
// and it is never destroyed.
struct Link : std::enable_shared_from_this<Link> {
  static constexpr const char* kForked = "the connection belongs to the parent process: connect anew after fork()";
  static std::shared_ptr<Link> Make();
  Link() : loop("shoal"), process(getpid()) {}
  ~Link();

  EventLoop loop;
  Metrics metrics;
  const pid_t process;
  std::unique_ptr<client::Engine> engine;
  std::string cluster_uuid;
  std::atomic<uint64_t> last_number{0};    // of those who hold locks or wait for them
  std::map<uint32_t, FileServer> servers;  // touched on the loop only; see Locate
  SteadyTime servers_known{};
  std::mutex mutex;  // guards the rest
  int users = 0;
  bool started = false;

  // Waits up to options.timeout for a metaserver.
  Status Start(client::ClientOptions options);
  Status Stop();

  // Waits for a task on the loop. `keep`: what it uses, which must be more than the caller's stack, since somebody who
  // watches the thread may give the call up.
  template <typename T>
  T Run(Task<T> task, std::shared_ptr<const void> keep, const WorkPtr& work = nullptr) {
    if (getpid() != process) return Refused<T>(ErrorCode::kCancelled, kForked);
    const LongCall call;
    std::optional<T> result = RunCall(loop, *engine, std::move(task), std::move(keep), work);
    return result ? std::move(*result) : Refused<T>(ErrorCode::kCancelled, "the call was given up");
  }
};

struct FileState;

// Files that were closed without waiting for their bytes (FileSystem::SetFlushOnClose). Owner: a Shared; on the loop.
class ClosingFiles {
 public:
  explicit ClosingFiles(EventLoop& loop) : one_ended_(loop) {}
  void Begin() { ++begun_; }
  void End(const FsStatus& outcome);
  // Ends when there are none, with the first error that nobody has been told of. Also fails if the servers stay
  // away for the timeout; the files then remain.
  Task<FsStatus> Report(client::Engine& engine);

 private:
  uint64_t begun_ = 0, ended_ = 0;
  std::optional<FsError> first_error_;
  WaitList one_ended_;
};

// A FileSystem: a root and an identity on a connection. Owner: it and its Files together. Made and destroyed on a
// caller's thread (or, when an asynchronous call was the last to use it, on a thread of its own); tasks run on the
// link's loop.
struct Shared : std::enable_shared_from_this<Shared> {
  // On a new connection, with that connection's root.
  static Result<std::shared_ptr<Shared>> Connect(client::ClientOptions options, client::Cred cred);
  // The link has been started.
  static std::shared_ptr<Shared> Make(std::shared_ptr<Link> link, client::Cred cred, InodeId root);
  Shared(std::shared_ptr<Link> l, client::Cred c, InodeId r);
  ~Shared();

  const std::shared_ptr<Link> link;
  client::Engine* const engine;
  const client::Cred cred;
  const InodeId root;
  std::atomic<bool> ended{false};
  std::atomic<bool> left{false};  // there is no FileSystem any more, but files
  std::atomic<bool> flush_on_close{true};
  std::atomic<bool> atime{true};                             // see FileSystem::SetAtime
  std::atomic<std::optional<uint32_t>> umask{std::nullopt};  // see FileSystem::SetUmask
  ClosingFiles closing;
  std::mutex mutex;  // guards the next
  std::vector<std::weak_ptr<FileState>> files;

  uint32_t Umask() const;  // call it on the program's thread

  // For the C interface, which can ask for more than FileSystem has functions for.
  static FsStatus SetAttr(FileSystem& fs, std::string_view path, const client::AttrChange& change);
  // For the command line: an open feed goes on in another session of the same user.
  static void MoveFeed(ChangeFeed& feed, FileSystem& to);
  // For the command line, which sends some requests that the library has no functions for.
  static Shared& Of(FileSystem& fs) { return *fs.shared_; }

  // The calls that FileSystem, Directory and the trees share. A path that does not begin with a slash is taken from
  // `at`.
  enum class Victim { kAny, kFile, kDirectory };  // what a path is expected to be
  FsResult<File> OpenAt(InodeId at, std::string_view path, const OpenOptions& options, bool follow = true);
  FsResult<Directory> OpenDirectoryAt(InodeId at, std::string_view path);
  FsResult<FileInfo> StatAt(InodeId at, std::string_view path, bool follow);
  Status MkdirAt(InodeId at, std::string_view path, uint32_t mode);
  Status RemoveAt(InodeId at, std::string_view path, Victim victim);
  Status RenameAt(InodeId from_at, std::string_view from, InodeId to_at, std::string_view to, bool replace);

  // Null: it can be used here.
  const char* WhyRefused() const {
    if (getpid() != link->process) return Link::kForked;
    return ended ? "the file system is disconnected" : nullptr;
  }
  // Writes out all of it. The connection ends with the last who uses it.
  FsStatus Stop();
  // Of the files that were closed without waiting.
  FsStatus ReportClosed();
  template <typename T>
  T Run(Task<T> task, const WorkPtr& work = nullptr) {
    return RunFor(std::move(task), shared_from_this(), work);
  }
  template <typename T>
  T RunFor(Task<T> task, std::shared_ptr<const void> keep, const WorkPtr& work = nullptr) {
    if (const char* why = WhyRefused()) return Refused<T>(ErrorCode::kCancelled, why);
    return link->Run(std::move(task), std::move(keep), work);
  }

  // ---- on the loop ----
  // Runs a task that reads through the handle, which counts as an access if `atime` is set.
  template <typename T>
  Task<T> Reading(client::Handle& handle, Task<T> task) {
    if (atime) engine->atimes().NoteRead(handle);
    co_return co_await std::move(task);
  }
  // The inode at the end of the path.
  Task<Result<client::Attr>> Walk(std::string path, bool follow_last) {
    return WalkFrom(root, std::move(path), follow_last);
  }
  // The directory that holds the path's last name, and that name (empty: the path is the root).
  struct Place {
    InodeId parent;
    std::string name;
    bool slash = false;  // follows the name: it must be a directory's
    // Whether it is one that can be made or removed.
    bool IsName() const { return !name.empty() && name != "." && name != ".."; }
  };
  Task<Result<Place>> WalkParent(std::string path) { return WalkParentFrom(root, std::move(path)); }
  Task<Result<Place>> WalkParentFrom(InodeId start, std::string path);
  // What has the name; a link is not followed.
  Task<Result<client::Attr>> FindAt(const Place& place);
  // Walk, but a relative path is taken from a directory. `to_read`: as in Engine::Lookup.
  Task<Result<client::Attr>> WalkFrom(InodeId start, std::string path, bool follow_last, bool to_read = false);
};

// One open file. Owner: its File; operations under way share it.
struct FileState : std::enable_shared_from_this<FileState> {
  FileState(std::shared_ptr<Shared> s, client::HandlePtr h)
      : shared(std::move(s)),
        lock_owner(++shared->link->last_number),
        appends((h->flags() & O_APPEND) != 0),
        writes(h->writes()),
        handle(std::move(h)),
        ended(shared->link->loop),
        write_turn(shared->link->loop, 1) {}
  const std::shared_ptr<Shared> shared;
  const uint64_t lock_owner;
  const bool appends;  // every write goes to the end
  const bool writes;
  std::atomic<bool> locked{false};  // perhaps, some time
  // Touched on the loop only.
  client::HandlePtr handle;  // null: closed
  int calls = 0;             // under way: Close waits for them
  WaitList ended;            // woken when none is left
  Semaphore write_turn;      // keeps asynchronous writes in order, and before a later flush
};

// A call of an open file that has begun: it stays open until its end. On the loop.
class FileCall {
 public:
  explicit FileCall(FileState* state) : handle(*state->handle), state_(state) { ++state->calls; }
  ~FileCall() {
    if (--state_->calls == 0) state_->ended.WakeAll();
  }
  FileCall(const FileCall&) = delete;
  FileCall& operator=(const FileCall&) = delete;
  client::Handle& handle;

 private:
  FileState* state_;
};
// Of a file that is closed.
inline Error Closed() { return {ErrorCode::kBadHandle, "the file is closed"}; }
std::unexpected<FsError> NotOpen();

// Waits for `task(state, arguments...)` on the loop. `state`: a copy, since another thread may close the file.
template <typename T, typename... Parameters, typename... Arguments>
FsResult<T> RunOnFile(std::shared_ptr<FileState> state, const WorkPtr& work,
                      Task<Result<T>> (*task)(FileState*, Parameters...), Arguments&&... arguments) {
  if (!state) return NotOpen();
  return ToFsResult(state->shared->RunFor(task(state.get(), std::forward<Arguments>(arguments)...), state, work));
}

Task<Status> FlushFile(FileState* state);

// A step of a long copy, so that it can be given up between two: up to 64 MiB, and before them, unless it is the
// `first`, a hole of any length. `all`: nothing is left of `length`, or of the source.
struct CopiedStep {
  uint64_t bytes = 0;
  bool all = false;
};
Task<Result<CopiedStep>> CopyStep(Shared& shared, client::Handle& from, uint64_t offset, client::Handle& to,
                                  uint64_t to_offset, uint64_t length, bool first);

}  // namespace shoal::api_internal
