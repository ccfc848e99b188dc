// Successors: runs a series of client engines, each of which takes over from the previous one through a shared journal.
#pragma once

#include <sys/mman.h>
#include <sys/stat.h>

#include <set>

#include "client/state/leases.h"
#include "tests/support/client.h"

namespace shoal::test {

// Simulates a mount whose worker process crashes or is upgraded, and is then replaced. Open files are identified by
// Handle::id, which stays valid across replacements. Use it on the test's thread.
class Successors : private client::Caches {
 public:
  explicit Successors(const Address& meta, client::ClientOptions options = Gathering())
      : options_(std::move(options)), loop_("successors") {
    options_.meta = {meta};
    loop_.Start();
    MakeEngine();
    EXPECT_TRUE(Run(engine_->Start()));
  }
  ~Successors() override {
    if (engine_) Crash();
  }
  static client::ClientOptions Gathering() {
    client::ClientOptions options = Client::Options(20s);
    options.gather_age = options.early_patience = 1h;
    return options;
  }

  void Abandon() {
    loop_.Sync([&] { engine_->Abandon(); });
  }
  void Crash() {
    Abandon();
    (void)Run(engine_->Stop(0s));
    Destroy();
  }
  void Freeze() {
    EXPECT_TRUE(Run(engine_->Freeze(20s)));
    Crash();
  }
  Status Succeed() {
    MakeEngine();
    Result<client::Inheritance> inherited = Run(engine_->Succeed());
    if (!inherited) {
      Destroy();
      return Fail(inherited.error());
    }
    handles_ = std::move(inherited->handles);
    loop_.Sync([&] { engine_->Proceed(); });
    return {};
  }
  // Starts a new engine that crashes while it takes over: `after` its start, or, if Engine::Succeed returns sooner,
  // before Engine::Proceed is called.
  void SucceedAndCrash(Duration after) {
    MakeEngine();
    std::unique_ptr<EventLoop::Timer> death;
    loop_.Sync([&] { death = loop_.RunAfter(after, [&] { engine_->Abandon(); }); });
    Result<client::Inheritance> inherited = Run(engine_->Succeed());
    loop_.Sync([&] { death.reset(); });
    if (inherited) handles_ = std::move(inherited->handles);
    Crash();
  }

  Engine& engine() { return *engine_; }
  Engine* operator->() { return engine_.get(); }
  Handle& operator[](uint64_t file) { return *handles_.at(file); }
  template <typename T>
  T Run(Task<T> task) {
    return RunOn(loop_, std::move(task));
  }
  uint64_t Create(const std::string& name, InodeId parent = kRootInode) {
    return Keep(Run(engine_->Create(cred_, parent, name, 0644, O_RDWR)));
  }
  uint64_t Open(InodeId inode, int flags = O_RDWR) { return Keep(Run(engine_->Open(cred_, inode, flags))); }
  Status Close(uint64_t file, bool heard = true) {
    return Run(engine_->Release(std::move(handles_.extract(file).mapped()), heard));
  }
  // Writes `bytes` to the file. Puts them in a buffer of the journal's shared memory first, where a mount receives the
  // kernel's write requests.
  Result<uint64_t> Write(uint64_t file, uint64_t offset, std::string_view bytes, client::WriteHow how = {}) {
    Buffer request = journal_->NewBuffer().Slice(80, bytes.size());
    std::ranges::copy(bytes, request.mutable_data());
    return Run(engine_->Write((*this)[file], offset, std::move(request), how));
  }
  // Returns up to 16 MiB of the file from `offset`, or the name of the error code if the read fails.
  std::string Read(uint64_t file, uint64_t offset = 0) {
    const Result<Payload> read = Run(engine_->Read((*this)[file], offset, 16 << 20));
    return read ? std::string(Flatten(*read).view()) : std::string(ErrorName(read.error().code));
  }
  bool HasDropped(InodeId inode) {
    bool dropped = false;
    loop_.Sync([&] { dropped = dropped_.contains(inode); });
    return dropped;
  }
  uint64_t EarlyCalls() { return metrics_.counter("shoal_client_early_calls_total", "").value(); }
  size_t JournalBytes() const {
    struct stat file {};
    EXPECT_EQ(fstat(memory_.get(), &file), 0);
    return static_cast<size_t>(file.st_blocks) * 512;
  }

 private:
  Task<void> Drop(InodeId inode, bool) override {
    dropped_.insert(inode);
    co_return;
  }
  void Exposed(const Attr&) override {}

  void MakeEngine() {
    client::ClientOptions options = options_;
    options.journal = journal_ = client::Journal::Open(memory_.get()).value();
    loop_.Sync([&] {
      engine_ = std::make_unique<Engine>(loop_, std::move(options), metrics_);
      engine_->UseCaches(this);
    });
  }
  void Destroy() {
    loop_.Sync([&] {
      handles_.clear();
      engine_.reset();
    });
  }
  uint64_t Keep(Result<Opened> opened) {
    const uint64_t id = opened.value().handle->id();
    EXPECT_TRUE(handles_.emplace(id, std::move(opened->handle)).second);
    return id;
  }

  const Descriptor memory_{memfd_create("journal", MFD_CLOEXEC)};
  client::ClientOptions options_;
  const Cred cred_{};
  Metrics metrics_;
  EventLoop loop_;
  std::shared_ptr<client::Journal> journal_;
  std::unique_ptr<Engine> engine_;
  std::unordered_map<uint64_t, HandlePtr> handles_;
  std::set<InodeId> dropped_;
};

}  // namespace shoal::test
