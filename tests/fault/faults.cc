#include "tests/fault/faults.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <regex>
#include <sstream>

#include "chunkserver/replica/layout.h"
#include "tests/fault/disk_faults.h"

namespace fs = std::filesystem;

namespace shoal::test {
namespace {

std::string Port(const Cluster& cluster, const std::string& server) {
  std::smatch found;
  std::string text = ReadFile(cluster.dir() + "/etc/" + server + ".conf");
  return std::regex_search(text, found, std::regex("listen = 127.0.0.1:([0-9]+)")) ? found[1].str() : "";
}

// Replica files of all chunkservers: those whose name is two hexadecimal numbers.
std::vector<fs::path> AllReplicaFiles(const Cluster& cluster) {
  static const std::regex replica("[0-9a-f]+\\.[0-9a-f]+");
  std::vector<fs::path> files;
  std::error_code error;
  for (const std::string& server : cluster.Chunkservers()) {
    fs::recursive_directory_iterator it(cluster.dir() + "/" + server, error), end;
    for (; it != end; it.increment(error)) {
      std::error_code gone;
      if (error) break;
      if (it->is_regular_file(gone) && std::regex_match(it->path().filename().string(), replica))
        files.push_back(it->path());
    }
  }
  return files;
}

// What `shoal key client` has printed. In its place at once, as others read it.
std::string SaveKey(const Outcome& made, const std::string& path) {
  if (made.exit != 0) return made.Text();
  std::ofstream(path + ".new") << made.out;
  chmod((path + ".new").c_str(), 0600);
  return rename((path + ".new").c_str(), path.c_str()) == 0 ? "" : strerror(errno);
}

}  // namespace

const std::vector<std::string>& ServerFaults::Kinds() {
  static const std::vector<std::string> kinds{
      "kill-chunkserver",  "stop-chunkserver", "freeze-chunkserver", "cut-chunkserver", "fill-chunkserver",
      "flip-data",         "flip-table",       "flip-header",        "kill-metaserver", "stop-metaserver",
      "freeze-metaserver", "cut-metaserver",   "change-key",         "revoke-key",      "blank-disk",
      "older-disk",        "fail-disk"};
  return kinds;
}

std::string ServerFaults::AnyChunkserver() {
  std::vector<std::string> servers = cluster_.Chunkservers();
  return servers[Below(servers.size())];
}

Milliseconds ServerFaults::Duration(const std::string& kind) {
  if (kind.starts_with("flip")) return Milliseconds(500);
  if (kind.ends_with("key")) return Milliseconds(1000);
  if (kind.ends_with("disk")) return Milliseconds(1000 + Below(2000));
  if (kind.starts_with("cut")) return Milliseconds(200);
  if (kind == "kill-chunkserver" && Below(3) == 0) return Milliseconds(14000);  // its chunks are copied meanwhile
  return Milliseconds(1000 + Below(6000));
}

std::string ServerFaults::Strike(const std::string& kind) {
  std::string verb = kind.substr(0, kind.find('-'));
  if (verb == "flip") return Flip(kind.substr(5));
  if (verb == "fill") return Fill();
  if (kind.ends_with("disk")) return StrikeDisk(verb);
  if (verb == "change") return ChangeKey();
  if (verb == "revoke") return RevokeKey();
  victim_ = kind.ends_with("metaserver") ? "metaserver" : AnyChunkserver();
  pid_t pid = cluster_.Pid(victim_);
  if (pid <= 0) return victim_ + " does not run";
  if (verb == "cut") return Cut(victim_);
  state_ = verb == "freeze" ? State::kFrozen : State::kDown;
  kill(pid, verb == "kill" ? SIGKILL : verb == "stop" ? SIGTERM : SIGSTOP);
  return {};
}

std::string ServerFaults::StrikeDisk(const std::string& verb) {
  victim_ = verb == "fail" ? kOnFailingDisk : AnyChunkserver();
  const bool running = Below(2) == 0;
  const std::string failed = verb == "fail"    ? FailDisk(cluster_, victim_)
                             : verb == "blank" ? BlankDisk(cluster_, victim_)
                                               : CopyDisk(cluster_, victim_, running);
  if (!failed.empty()) return failed;
  state_ = verb == "fail"    ? State::kFailed
           : verb == "blank" ? State::kBlank
           : running         ? State::kSnapshot
                             : State::kCopied;
  return {};
}

void ServerFaults::Heal() {
  if (!ballast_.empty()) unlink(std::exchange(ballast_, "").c_str());
  switch (std::exchange(state_, State::kUp)) {
    case State::kUp: return;
    case State::kFrozen: return cluster_.Thaw(victim_);
    case State::kFailed: return RepairDisk(cluster_, victim_);
    case State::kBlank: return ReplaceBlankDisk(cluster_, victim_);
    case State::kSnapshot: return PutBackCopy(cluster_, victim_, true);
    case State::kCopied: return PutBackCopy(cluster_, victim_, false);
    case State::kDown:
      EXPECT_TRUE(Eventually([&] { return cluster_.Pid(victim_) <= 0; }, Milliseconds(60000)))
          << victim_ << " does not end";
      return cluster_.StartMissing();
  }
}

std::string StormKey(const Cluster& cluster) { return cluster.dir() + "/etc/storm.key"; }

std::string MakeStormKey(const Cluster& cluster, bool renew) {
  std::vector<std::string> command{"key", "client", "storm"};
  if (renew) command.push_back("--renew");
  return SaveKey(cluster.Shoal(command), StormKey(cluster));
}

// All goes on meanwhile, and afterwards with other keys.
std::string ServerFaults::ChangeKey() {
  victim_ = "of the cluster";
  for (const char* step : {"add", "use", "drop"}) {
    if (step == std::string("drop")) {
      if (std::string failed = MakeStormKey(cluster_, true); !failed.empty()) return failed;
    }
    Outcome done = cluster_.Shoal({"key", step});
    if (done.exit != 0) return std::string(step) + ": " + done.Text();
  }
  return {};
}

// Nobody else notices.
std::string ServerFaults::RevokeKey() {
  victim_ = "of a client";
  const std::string name = "storm-" + std::to_string(random_()), file = cluster_.dir() + "/etc/" + name;
  std::string failed = SaveKey(cluster_.Shoal({"key", "client", name, "--squash", "1000"}), file);
  if (!failed.empty()) return failed;
  const std::vector<std::string> list{"ls", "shoal:/", "--key", file};
  EXPECT_EQ(cluster_.Shoal(list).exit, 0);
  EXPECT_EQ(cluster_.Shoal({"key", "revoke", name}).exit, 0);
  EXPECT_NE(cluster_.Shoal(list).exit, 0);
  unlink(file.c_str());
  return {};
}

std::string ServerFaults::Cut(const std::string& server) {
  std::string port = Port(cluster_, server);
  Outcome cut =
      Shell("ss -K -t state established '( sport = :" + port + " or dport = :" + port + " )' | tail -n +2 | wc -l");
  if (cut.exit != 0) return "ss -K: " + cut.Text();
  return atoi(cut.out.c_str()) > 0 ? "" : "no connection was cut (CONFIG_INET_DIAG_DESTROY?)";
}

std::string ServerFaults::Fill() {
  victim_ = "chunkserver-1";
  ballast_ = cluster_.dir() + "/" + victim_ + "/ballast";
  int fd = open(ballast_.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
  if (fd < 0) return "ballast: " + std::string(strerror(errno));
  std::vector<char> piece(1 << 20, 'x');
  for (size_t size = piece.size(); size >= kBlockSize;) {
    if (write(fd, piece.data(), size) <= 0) size /= 2;
  }
  close(fd);
  return {};
}

std::string ServerFaults::Flip(const std::string& part) {
  std::vector<fs::path> files = AllReplicaFiles(cluster_);
  for (int tries = 0; tries < 50 && !files.empty(); ++tries) {
    if (FlipIn(files[Below(files.size())], part)) return {};
  }
  return "no replica file that was not flipped there yet";
}

bool ServerFaults::FlipIn(const std::string& path, const std::string& part) {
  int fd = open(path.c_str(), O_RDWR | O_CLOEXEC);
  if (fd < 0) return false;
  std::string name = fs::path(path).filename();
  std::string chunk = name.substr(0, name.find('.'));
  // A header or a page of the table is about many blocks: once a chunk.
  std::string what = "head";
  off_t at = 33;
  if (part != "header") {
    off_t size = lseek(fd, 0, SEEK_END), data = -1;
    if (size > static_cast<off_t>(kDataOffset)) data = lseek(fd, static_cast<off_t>(kDataOffset), SEEK_DATA);
    if (data < 0) return close(fd), false;
    // Somewhere behind the first data, or in the first block of it.
    off_t later = lseek(fd, data + static_cast<off_t>(Below(static_cast<uint64_t>(size - data))), SEEK_DATA);
    auto block = static_cast<uint32_t>((std::max(data, later) - static_cast<off_t>(kDataOffset)) / kBlockSize);
    if (part == "data") {
      what = std::to_string(block);
      at = static_cast<off_t>(kDataOffset + uint64_t{block} * kBlockSize + Below(kBlockSize));
    } else {
      at = static_cast<off_t>(TablePageOffset(block / kEntriesPerPage) + Below(4096));
    }
  }
  char byte;
  bool done = flipped_.insert(chunk + " " + what).second && pread(fd, &byte, 1, at) == 1;
  if (done) {
    byte = static_cast<char>(byte ^ (1 << Below(8)));
    done = pwrite(fd, &byte, 1, at) == 1;
  }
  close(fd);
  victim_ = path.substr(cluster_.dir().size() + 1) + " at " + std::to_string(at);
  return done;
}

std::vector<std::string> CommandFaults::Kinds(const std::string& command) {
  Outcome said = Shell(command + " kinds");
  EXPECT_EQ(said.exit, 0) << said.Text();
  std::vector<std::string> kinds;
  std::istringstream lines(said.out);
  for (std::string kind; std::getline(lines, kind);) kinds.push_back(kind);
  return kinds;
}

std::string CommandFaults::Strike(const std::string& kind) {
  Outcome said = Shell(command_ + " strike " + kind);
  if (said.exit != 0) return said.Text();
  const size_t space = said.out.rfind(' ');
  victim_ = said.out.substr(0, space);
  duration_ = Milliseconds(space == said.out.npos ? 0 : atoi(said.out.c_str() + space));
  return {};
}

void CommandFaults::Heal() {
  Outcome said = Shell(command_ + " heal");
  EXPECT_EQ(said.exit, 0) << said.Text();
}

SmallDisk::SmallDisk(std::string directory, const std::string& size) : directory_(std::move(directory)) {
  fs::create_directories(directory_);
  mounted_ = mount("tmpfs", directory_.c_str(), "tmpfs", 0, ("size=" + size + ",mode=0700").c_str()) == 0;
}

SmallDisk::~SmallDisk() {
  if (mounted_) umount2(directory_.c_str(), MNT_DETACH);
  // The cluster's directory could not be deleted while this was mounted in it.
  std::error_code error;
  for (fs::path path = directory_; fs::remove(path, error); path = path.parent_path()) {
  }
}

}  // namespace shoal::test
