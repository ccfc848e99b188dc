// A read-only client for the simulator, which can't run a FUSE mount. It is the client's core (Engine) under a model of
// the kernel's caches.
//
// Its arguments are a client configuration file and, optionally, the directory of a disk cache. It answers each input
// line "PATH OFFSET LENGTH" with the line "ERRNO FILE_SIZE COUNT" and COUNT bytes. At the end of the input, it prints
// the disk cache's counters as lines "NAME VALUE". mount_model.py runs this program.
#include <fmt/format.h>

#include <iostream>
#include <map>

#include "client/api/shared.h"
#include "client/state/leases.h"

namespace shoal::sim {
namespace {

struct Answer {
  uint64_t size = 0;  // of the file
  std::string bytes;
};

// Caches names, sizes and bytes as the kernel does for a mount (fuse/). Until the engine invalidates them with Drop, it
// answers reads from them without asking the engine.
class KernelModel : public client::Caches {
 public:
  explicit KernelModel(client::Engine& engine) : engine_(engine) {}

  Task<Result<Answer>> Read(std::string path, uint64_t offset, size_t length) {
    for (int tries = 1;; ++tries) {
      CO_TRY_ASSIGN(const InodeId file, co_await Walk(path));
      Result<Answer> answer = co_await ReadFile(file, offset, length);
      const bool replaced =
          !answer && (answer.error().code == ErrorCode::kNotFound || answer.error().code == ErrorCode::kStale);
      if (!replaced || tries == kWalks) co_return answer;
    }
  }

  Task<void> Drop(InodeId inode, bool) override {
    ++drops_[inode];
    cached_.erase(inode);
    co_return;
  }
  void Exposed(const client::Attr&) override {}
  bool HasPages(InodeId inode) const override {
    const auto found = cached_.find(inode);
    return found != cached_.end() && !found->second.ranges.empty();
  }

 private:
  static constexpr int kWalks = 2;  // attempts per read: Linux repeats a path lookup once after ESTALE
  struct Cached {
    std::map<std::string, InodeId> names;
    std::optional<uint64_t> size;
    std::map<std::pair<uint64_t, size_t>, std::string> ranges;  // by offset and length
  };

  Task<Result<InodeId>> Walk(std::string path) {
    InodeId at = engine_.root();
    for (size_t begin = 1, end = 0; begin < path.size(); begin = end + 1) {
      end = std::min(path.find('/', begin), path.size());
      const std::string name = path.substr(begin, end - begin);
      if (const auto known = cached_[at].names.find(name); known != cached_[at].names.end()) {
        at = known->second;
        continue;
      }
      const uint64_t asked = engine_.LeaseClock();
      CO_TRY_ASSIGN(const client::Attr attr, co_await engine_.Lookup(cred_, at, name));
      if (engine_.HeldSince(at, asked)) cached_[at].names[name] = attr.inode;
      at = attr.inode;
    }
    co_return at;
  }

  Task<Result<Answer>> ReadFile(InodeId file, uint64_t offset, size_t length) {
    std::optional<uint64_t> size = cached_[file].size;
    if (!size) {
      const uint64_t asked = engine_.LeaseClock();
      CO_TRY_ASSIGN(const client::Attr attr, co_await engine_.GetAttr(cred_, file));
      if (engine_.HeldSince(file, asked)) cached_[file].size = attr.size;
      size = attr.size;
    }
    if (length == 0) co_return Answer{*size, ""};
    if (const auto known = cached_[file].ranges.find({offset, length}); known != cached_[file].ranges.end())
      co_return Answer{*size, known->second};
    CO_TRY_ASSIGN(client::Opened opened, co_await engine_.Open(cred_, file, O_RDONLY));
    const uint64_t drops = drops_[file];
    const Result<Payload> read = co_await engine_.Read(*opened.handle, offset, length);
    const std::string bytes = read ? std::string(Flatten(*read).view()) : "";
    // The kernel caches every page that it reads. But an invalidation waits for reads in progress and removes their
    // pages too, so don't cache the bytes if Drop was called during the read.
    if (read && drops_[file] == drops) cached_[file].ranges[{offset, length}] = bytes;
    (void)co_await engine_.Release(std::move(opened.handle), false);
    if (!read) co_return Fail(read.error());
    co_return Answer{*size, bytes};
  }

  client::Engine& engine_;
  const client::Cred cred_;
  std::map<InodeId, Cached> cached_;
  std::map<InodeId, uint64_t> drops_;
};

int Serve(const char* config, const char* cache) {
  ConnectOptions connect;
  connect.config_file = config;
  connect.name = "mount model";
  Result<client::ClientOptions> options = api_internal::MakeOptions(connect);
  if (!options) return 2;
  options->timeout = 45s;
  if (cache) {
    options->cache = cache;
    options->cache_size = client::ClientOptions::kMinCacheSize;
  }
  EventLoop loop("mount");
  Metrics metrics;
  std::optional<client::Engine> engine;
  loop.Start();
  loop.Sync([&] { engine.emplace(loop, std::move(*options), metrics); });
  KernelModel kernel(*engine);
  loop.Sync([&] { engine->UseCaches(&kernel); });
  if (!RunOn(loop, engine->Start())) _exit(1);
  std::ios::sync_with_stdio(false);  // makes cin call read, which the simulator intercepts; stdio bypasses it
  std::string path;
  uint64_t offset = 0;
  for (size_t length = 0; std::cin >> path >> offset >> length;) {
    const Result<Answer> answer = RunOn(loop, kernel.Read(path, offset, length));
    if (answer) std::cout << "0 " << answer->size << ' ' << answer->bytes.size() << '\n' << answer->bytes;
    else std::cout << ErrorErrno(answer.error().code) << " 0 0\n";
    std::cout.flush();
  }
  for (const char* name : {"hits", "misses", "mismatched_blocks", "faults"})
    std::cout << name << ' ' << metrics.counter(fmt::format("shoal_client_cache_{}_total", name), "").value()
              << std::endl;
  _exit(RunOn(loop, engine->Stop()) ? 0 : 1);
}

}  // namespace
}  // namespace shoal::sim

int main(int argc, char** argv) { return argc == 2 || argc == 3 ? shoal::sim::Serve(argv[1], argv[2]) : 2; }
