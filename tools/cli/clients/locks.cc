// shoal locks [PATH]: who holds file locks, and who waits for them.
#include <fmt/format.h>

#include <map>
#include <nlohmann/json.hpp>

#include "common/report/values.h"
#include "tools/cli/clients/clients.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

using LockPage = pb::ListLocksResponse;

// Builds the output of `shoal locks`, either as JSON or as a table.
class LockReport {
 public:
  explicit LockReport(bool json) : json_(json) {}

  void Add(const LockPage& page) {
    std::map<uint64_t, LockPage::Client> clients;
    for (const LockPage::Client& client : page.clients()) clients[client.session()] = client;
    for (const LockPage::File& file : page.files()) {
      outdated_ |= file.kept();
      for (const LockPage::Lock& lock : file.locks()) {
        ++(lock.waiting() ? waiting_ : held_);
        absent_ |= clients[lock.session()].absent_ms() > 0;
        if (json_) AddJson(file, lock, clients[lock.session()]);
        else AddRow(file, lock, clients[lock.session()]);
      }
    }
  }
  nlohmann::ordered_json TakeJson() {
    return {{"held", held_}, {"waiting", waiting_}, {"outdated", outdated_}, {"locks", std::move(locks_)}};
  }
  std::string Text() const {
    if (table_.empty()) return "Nobody holds a lock.\n";
    return table_.Text() + fmt::format("{} held, {} waiting\n", Count(held_, "lock"), waiting_) +
           (absent_ ? "An absent client's locks go to whoever asks for them; it keeps the others for a day.\n" : "") +
           (outdated_ ? "A client that does not answer may have changed its locks since; to find it: shoal clients\n"
                      : "");
  }

 private:
  static bool ToTheEnd(const pb::LockRange& range) { return range.end() == client::LockRange::kEnd; }
  static const char* KindOf(const LockPage::Lock& lock) { return lock.flock() ? "flock" : "fcntl"; }
  static const char* ModeOf(const LockPage::Lock& lock) { return lock.range().exclusive() ? "exclusive" : "shared"; }
  static const char* StateOf(const LockPage::Lock& lock, const LockPage::Client& client) {
    if (client.absent_ms() > 0) return "absent";
    return lock.waiting() ? "waiting" : "held";
  }

  void AddJson(const LockPage::File& file, const LockPage::Lock& lock, const LockPage::Client& client) {
    using Json = nlohmann::ordered_json;
    const pb::LockRange& range = lock.range();
    locks_.push_back({{"path", file.path().empty() ? Json() : Json(file.path())},
                      {"inode", file.inode()},
                      {"state", StateOf(lock, client)},
                      {"kind", KindOf(lock)},
                      {"mode", ModeOf(lock)},
                      {"start", range.start()},
                      {"end", ToTheEnd(range) ? Json() : Json(range.end())},
                      {"host", client.host()},
                      {"pid", range.pid() ? Json(range.pid()) : Json()},
                      {"session", lock.session()},
                      {"session_hex", fmt::format("{:x}", lock.session())},
                      {"name", client.name()}});
  }
  void AddRow(const LockPage::File& file, const LockPage::Lock& lock, const LockPage::Client& client) {
    const pb::LockRange& range = lock.range();
    std::string bytes = fmt::format("{}-{}", range.start(), ToTheEnd(range) ? "end" : std::to_string(range.end()));
    if (range.start() == 0 && ToTheEnd(range)) bytes = "all";
    table_.Row({file.path().empty() ? fmt::format("inode {:#x}", file.inode()) : file.path(), StateOf(lock, client),
                KindOf(lock), ModeOf(lock), bytes, client.host(), range.pid() ? std::to_string(range.pid()) : "?",
                fmt::format("{:x}", lock.session()), client.name()});
  }

  const bool json_;
  nlohmann::ordered_json locks_ = nlohmann::ordered_json::array();
  Table table_{{"file", "state", "kind", "mode", "bytes", "host", ">process", "session", "client"}};
  uint64_t held_ = 0, waiting_ = 0;
  bool outdated_ = false, absent_ = false;
};

}  // namespace

int RunLocks(const Arguments& arguments) {
  ClusterCommand command("locks", "Lists the locks of fcntl and flock: who holds them, and who waits for them.");
  std::string path;
  command.options().Argument("PATH", &path, "Only locks on this file, or below this directory", false);
  command.options().Epilogue(
      "To free a lock, end its process on that host. If that can't be done: shoal evict SESSION");
  if (auto exit = command.Parse(arguments)) return *exit;
  if (auto exit = path.empty() ? std::nullopt : command.Resolve(path)) return *exit;
  if (auto exit = command.Connect()) return *exit;
  const Result<InodeId> inode = path.empty() ? InodeId() : InodeOf(command.metaserver(), command.target());
  if (!inode) return command.Fail(BadPath({inode.error().code, path + ": " + inode.error().message}));

  pb::ListLocksRequest request;
  request.set_inode(inode->value);
  LockReport report(command.json());
  do {
    const auto page = command.metaserver().Call<LockPage>(pb::LIST_LOCKS, request);
    if (!page) return command.Fail(NotAnswered(page.error(), command.settings()));
    report.Add(*page);
    request.set_from_inode(page->from_inode());
    request.set_skip(page->skip());
  } while (request.from_inode() != 0);
  return command.Answer(report.TakeJson(), report.Text());
}

}  // namespace shoal::cli
