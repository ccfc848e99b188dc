// shoal cache warm|show|drop PATH...: fills, inspects or empties the data cache that a mount keeps on a local disk.
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/ioctl.h>

#include <cstring>
#include <nlohmann/json.hpp>
#include <set>

#include "common/base/mutex.h"
#include "common/base/work_queue.h"
#include "common/report/values.h"
#include "tools/cli/ask_mount.h"
#include "tools/cli/files/commands.h"
#include "tools/cli/files/walk_tree.h"
#include "tools/cli/progress.h"

namespace shoal::cli {
namespace {

using fuse::CacheCall;

constexpr size_t kCacheThreads = 16;
// How many bytes of a file one worker task handles: kReadShare for actions that read the data (warm, verify),
// kIndexShare for those that use only the cache's index (show, drop).
constexpr uint64_t kReadShare = 16 << 20, kIndexShare = 1 << 30;
constexpr size_t kMostCacheErrors = 100;

// Sends `call` to the mount as an ioctl on `file`. Returns 0, or the errno.
int CallCache(const Descriptor& file, CacheCall& call) {
  return ioctl(file.get(), fuse::kIoctlCache, &call) == 0 ? 0 : errno;
}

// Returns the state of the disk cache of the mount that holds `path`. Sends `action` with an offset beyond any file's
// end, so kWarm and kDrop change nothing, and only check that the user may use them. kDropAll does empty the cache.
Result<CacheCall> AskAboutCache(const std::string& path, CacheCall::Action action = CacheCall::kShow) {
  const Descriptor file(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC | O_NOCTTY | O_DIRECT));
  const Descriptor directory(file ? -1 : open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!file && !directory) return Fail(ErrnoError(errno == ENOTDIR ? EACCES : errno, path));
  if (!MountInfoOf(file ? file : directory)) return Fail(ErrorCode::kNotFound, path + " is not under a Shoal mount");
  CacheCall call{};
  call.action = action;
  call.offset = UINT64_MAX;
  const int error = CallCache(file ? file : directory, call);
  if (error == EOPNOTSUPP || error == ENOTTY)
    return Fail(ErrorCode::kNotSupported, "the mount of " + path + " has no cache");
  if (error == EPERM) return Fail(ErrorCode::kNotPermitted, "only root and the user who mounted may drop from a cache");
  if (error != 0) return Fail(ErrnoError(error, path));
  return call;
}

// Asks the mount to apply one cache action to all files below a path, on several threads. The walk goes through the
// mount, so the mount also caches the names and attributes, with their leases. Skips other file systems below the path.
class CacheWalk : public TreeVisitor {
 public:
  struct Sums {
    uint64_t files = 0, bytes = 0, done = 0, cached = 0, fetched = 0, failed = 0;
    std::vector<std::pair<std::string, std::string>> errors;  // path and reason of the first kMostCacheErrors failures
    std::string trouble;                                      // a problem that the mount reports with the cache's disk
  };

  CacheWalk(CacheCall::Action action, int64_t began_ns, ProgressLine& progress)
      : action_(action), began_ns_(began_ns), progress_(progress) {}

  Sums Run(FileTree& tree, const Node& top) {
    device_ = top.device;
    WalkTree(tree, top, *this);
    for (MutexLock lock(mutex_); left_ != 0;) {
      const auto deadline = CondVar::After(200ms);
      while (left_ != 0 && idle_.WaitUntil(lock, deadline)) continue;
      if (left_ != 0) ShowProgress();
    }
    pool_.WaitUntilIdle();
    return sums_;
  }

 private:
  bool Enter(const Node* above, const Node& node, uint64_t) override {
    if (node.device != device_) return false;
    if (!node.IsFile() || (node.attr.nlink > 1 && !linked_.insert(node.attr.inode).second)) return true;
    const uint64_t share = action_ == CacheCall::kWarm || action_ == CacheCall::kVerify ? kReadShare : kIndexShare;
    const uint64_t size = node.attr.size;
    {
      const MutexLock lock(mutex_);
      ++sums_.files;
      sums_.bytes += size;
      left_ += (size + share - 1) / share;
    }
    for (uint64_t begin = 0; begin < size; begin += share) {
      pool_.PushWhenRoom([this, path = node.path.Text(), flags = above ? O_NOFOLLOW : 0, begin,
                          end = std::min(size, begin + share)] { Work(path, flags, begin, end); });
      const MutexLock lock(mutex_);
      ShowProgress();
    }
    return true;
  }
  void Leave(const Node*, const Node&, uint64_t) override {}
  void CannotList(const Node& directory, const Error& error) override {
    const MutexLock lock(mutex_);
    AddError(directory.path.Text(), Why(error));
  }

  // Applies the cache action (warm, show, verify or drop) to bytes [begin, end) of one file. Opens the file with
  // O_DIRECT, so that the open itself does not make the mount fetch data.
  void Work(const std::string& path, int flags, uint64_t begin, uint64_t end) {
    const Descriptor file(open(path.c_str(), O_RDONLY | O_DIRECT | O_NONBLOCK | O_CLOEXEC | O_NOCTTY | flags));
    int error = file ? 0 : errno;
    CacheCall call{};
    uint64_t at = begin;
    while (error == 0 && at < end) {
      call.action = action_;
      call.offset = at;
      call.began_ns = began_ns_;
      if ((error = CallCache(file, call)) != 0 || call.end <= at) break;
      const uint64_t step = std::min(call.end, end) - std::exchange(at, std::min(call.end, end));
      const MutexLock lock(mutex_);
      sums_.done += step;
      sums_.cached += std::min(call.cached, step);
      sums_.fetched += call.fetched;
      if (call.trouble[0]) sums_.trouble = call.trouble;
    }
    const MutexLock lock(mutex_);
    // If the loop stopped early because the file shrank or was deleted, subtract the unprocessed bytes from the total.
    if (error == 0 || error == ENOENT) sums_.bytes -= end - at;
    else AddError(path, std::strerror(error));
    if (--left_ == 0) idle_.NotifyAll();
  }

  void AddError(const std::string& path, std::string why) SHOAL_REQUIRES(mutex_) {
    if (!sums_.errors.empty() && sums_.errors.back().first == path) return;
    if (++sums_.failed <= kMostCacheErrors) sums_.errors.emplace_back(path, std::move(why));
  }

  void ShowProgress() SHOAL_REQUIRES(mutex_) {
    if (!progress_.shown()) return;
    progress_.Show(
        fmt::format("{} of {} in {}", FormatSize(sums_.done), FormatSize(sums_.bytes), Count(sums_.files, "file")));
  }

  const CacheCall::Action action_;
  const int64_t began_ns_;
  ProgressLine& progress_;
  uint64_t device_ = 0;
  std::set<InodeId> linked_;
  Mutex mutex_;  // guards `sums_` and `left_`
  CondVar idle_;
  Sums sums_;
  uint64_t left_ SHOAL_GUARDED_BY(mutex_) = 0;
  WorkQueue pool_{"cache", kCacheThreads};
};

std::string WhyNotWarm(const CacheWalk::Sums& sums, const CacheCall& cache, uint64_t all_bytes) {
  if (!sums.trouble.empty()) return sums.trouble;
  if (all_bytes > cache.cache_size)
    return fmt::format("{} do not fit into a cache of {}", FormatSize(all_bytes), FormatSize(cache.cache_size));
  if (cache.cache_used + (2 << 20) > cache.cache_size) {
    return geteuid() == 0
               ? "the cache is full: make room with 'shoal cache drop', if need be with --all"
               : "the cache is full, and only the user who mounted may replace what was used in the last hour";
  }
  if (sums.failed) return "some files could not be read";
  return "some files were being written, or the cache has reached its limit of 8 million pieces";
}

// Returns the JSON result for one path, and appends the readable form to `text`.
nlohmann::ordered_json CacheRow(CacheCall::Action action, const std::string& path, const CacheWalk::Sums& sums,
                                const CacheCall& cache, const std::string& not_warm, std::string& text) {
  nlohmann::ordered_json row{{"path", path}, {"files", sums.files}, {"bytes", sums.bytes}};
  row[action == CacheCall::kDrop ? "dropped_bytes" : "cached_bytes"] = sums.cached;
  text += fmt::format("{}: {} of {} {} ({})", Printable(path), FormatSize(sums.cached), FormatSize(sums.bytes),
                      action == CacheCall::kDrop ? "dropped" : "cached", Count(sums.files, "file"));
  if (action == CacheCall::kWarm) {
    row["fetched_bytes"] = sums.fetched;
    row["incomplete"] = not_warm;
    text += fmt::format("; {} fetched", FormatSize(sums.fetched));
    if (!not_warm.empty()) text += "\n  Not all could be stored: " + Printable(not_warm);
  }
  row["cache"] = {{"directory", cache.directory},
                  {"size_bytes", cache.cache_size},
                  {"used_bytes", cache.cache_used},
                  {"trouble", cache.trouble}};
  text += fmt::format("\n  The cache in {} uses {} of {}\n", Printable(cache.directory), FormatSize(cache.cache_used),
                      FormatSize(cache.cache_size));
  if (cache.trouble[0] && not_warm != cache.trouble) text += "  Warning: " + Printable(cache.trouble) + "\n";
  row["failed"] = sums.failed;
  row["errors"] = nlohmann::ordered_json::array();
  for (const auto& [file, why] : sums.errors) {
    row["errors"].push_back({{"path", file}, {"message", why}});
    text += fmt::format("  {}: {}\n", Printable(file), why);
  }
  if (sums.failed > sums.errors.size()) text += fmt::format("  and {} more\n", sums.failed - sums.errors.size());
  return row;
}

int RunCacheCommand(Command& command, const Arguments& arguments, CacheCall::Action action) {
  std::vector<std::string> paths;
  bool verify = false, all = false;
  command.options().CommandLineOnly();
  command.options().Arguments("PATH", &paths, "Files or directories under a mount with -o cache=DIR", true);
  if (action == CacheCall::kShow)
    command.options().Flag("verify", &verify, "Read the cached blocks, and count only those that are current");
  if (action == CacheCall::kDrop)
    command.options().Flag("all", &all, "Empty the whole cache of the mount, also of files that were deleted");
  if (auto exit = command.Parse(arguments)) return *exit;
  if (verify) action = CacheCall::kVerify;
  const std::unique_ptr<FileTree> tree = MakeLocalTree();
  std::vector<Node> tops;
  for (const std::string& path : paths) {
    if (path.starts_with("shoal:")) return command.Fail(Failure::Usage("only mounts have caches: name a path in one"));
    Result<Node> top = tree->Find(path, true);
    if (!top) return command.Fail(Error{top.error().code, path + ": " + Why(top.error())});
    if (!top->IsFile() && !top->IsDirectory())
      return command.Fail(Failure::Usage(path + " is neither a file nor a directory"));
    if (const Result<CacheCall> cache = AskAboutCache(path, action); !cache) {
      const bool has_none = cache.error().code == ErrorCode::kNotSupported;
      return command.Fail(cache.error(), has_none ? "mount it with -o cache=DIR,cache_size=SIZE" : "");
    }
    tops.push_back(std::move(*top));
  }
  const int64_t began = WallClock();
  auto rows = nlohmann::ordered_json::array();
  std::string text;
  uint64_t all_bytes = 0;
  bool complete = true;
  for (size_t i = 0; i < tops.size(); ++i) {
    ProgressLine progress(!command.json());
    CacheWalk::Sums sums = all ? CacheWalk::Sums() : CacheWalk(action, began, progress).Run(*tree, tops[i]);
    progress.Clear();
    const Result<CacheCall> cache = AskAboutCache(paths[i], all ? CacheCall::kDropAll : CacheCall::kShow);
    if (!cache) return command.Fail(cache.error());
    if (all) sums.bytes = sums.cached = cache->cached;
    all_bytes += sums.bytes;
    const bool lacks = action == CacheCall::kWarm && sums.cached < sums.bytes;
    complete = complete && !lacks && sums.failed == 0;
    rows.push_back(CacheRow(action, paths[i], sums, *cache, lacks ? WhyNotWarm(sums, *cache, all_bytes) : "", text));
  }
  return command.Answer({{"paths", std::move(rows)}, {"complete", complete}}, text, complete ? kExitDone : kExitNo);
}

}  // namespace

int RunCacheWarm(const Arguments& arguments) {
  Command command("cache warm", "Reads files into the cache that their mount keeps on this machine's disk.");
  command.options().Epilogue(
      "The mount also gets the files' names, attributes and checksums. The exit status is 1 if not all could be stored.");
  return RunCacheCommand(command, arguments, CacheCall::kWarm);
}

int RunCacheShow(const Arguments& arguments) {
  Command command("cache show", "Shows how much of files is in the cache on this machine's disk.");
  command.options().Epilogue("Without --verify, blocks that have changed since they were cached count too.");
  return RunCacheCommand(command, arguments, CacheCall::kShow);
}

int RunCacheDrop(const Arguments& arguments) {
  Command command("cache drop", "Removes files from the cache on this machine's disk. The files themselves stay.");
  command.options().Epilogue(
      "Only root and the user who mounted may do that. Clones and snapshots lose what they share with the files.");
  return RunCacheCommand(command, arguments, CacheCall::kDrop);
}

}  // namespace shoal::cli
