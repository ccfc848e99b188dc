#include "tests/fault/disk_faults.h"

#include <gtest/gtest.h>
#include <signal.h>
#include <sys/mount.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

namespace shoal::test {
namespace {

constexpr Milliseconds kUntilWhole(180000);

std::string DataOf(const Cluster& cluster, const std::string& server) { return cluster.dir() + "/" + server; }

// Returns the path of the disk image for a data directory. The image lies outside of the cluster's directory, since
// that has to be empty when the cluster is created.
std::string ImageOf(const std::string& directory) { return std::filesystem::path(directory).parent_path() += ".img"; }

std::string FailureOf(const std::vector<std::string>& command) {
  const Outcome done = RunProgram(command, Milliseconds(120000));
  return done.exit == 0 ? "" : command[0] + ": " + done.Text();
}

std::string MountImage(const std::string& directory) {
  return FailureOf({"mount", "-o", "loop,noinit_itable", ImageOf(directory), directory});
}

// Deletes the contents of `directory`, but not the directory itself, which may be a mount point. Returns "" or the
// error.
std::string EmptyOut(const std::string& directory) {
  return FailureOf({"find", directory, "-mindepth", "1", "-delete"});
}

std::string CopyInto(const std::string& from, const std::string& to) {
  return FailureOf({"cp", "-a", "--sparse=always", from + "/.", to});
}

void EndServer(Cluster& cluster, const std::string& server, int signal) {
  const pid_t pid = cluster.Pid(server);
  ASSERT_GT(pid, 0) << server << " does not run";
  kill(pid, signal);
  ASSERT_TRUE(Eventually([&] { return cluster.Pid(server) != pid; }, Milliseconds(60000))) << server << " does not end";
}

// Waits until every chunk has all its replicas, and returns "". After three minutes, returns what is still missing.
std::string AwaitCopies(const Cluster& cluster) {
  std::string short_of;
  Eventually([&] { return (short_of = cluster.Shortage()).empty(); }, kUntilWhole);
  return short_of;
}

// Waits until `shoal health` reports no problem, such as a missing or unchecked replica or a failed disk, and fails the
// test otherwise. Tolerates DISK_FULL, since the test gives one chunkserver a small disk on purpose.
void ExpectWellAgain(const Cluster& cluster) {
  nlohmann::json health;
  auto is_harmless = [](const nlohmann::json& check) {
    return check["severity"] == "info" || check["code"] == "DISK_FULL";
  };
  auto is_well = [&] {
    health = cluster.Json({"health"});
    return health.contains("checks") && std::all_of(health["checks"].begin(), health["checks"].end(), is_harmless);
  };
  EXPECT_TRUE(Eventually(is_well, kUntilWhole)) << health.dump();
}

}  // namespace

FailingDisk::FailingDisk(std::string directory) : directory_(std::move(directory)) {
  std::filesystem::create_directories(directory_);
  const std::string image = ImageOf(directory_);
  mounted_ = geteuid() == 0 &&
             FailureOf({"mkfs.ext4", "-q", "-E", "lazy_itable_init,lazy_journal_init", image, "8G"}).empty() &&
             MountImage(directory_).empty();
}

FailingDisk::~FailingDisk() {
  if (mounted_) umount2(directory_.c_str(), MNT_DETACH);
  std::error_code error;
  std::filesystem::remove(ImageOf(directory_), error);
  std::filesystem::remove(directory_, error);
}

std::string BlankDisk(Cluster& cluster, const std::string& server) {
  if (std::string short_of = AwaitCopies(cluster); !short_of.empty()) return short_of;
  EndServer(cluster, server, SIGKILL);
  EXPECT_EQ(EmptyOut(DataOf(cluster, server)), "");
  return {};
}

void ReplaceBlankDisk(Cluster& cluster, const std::string& server) {
  cluster.StartMissing();
  const nlohmann::json listed = cluster.Json({"servers"});
  ASSERT_TRUE(listed.contains("servers")) << listed.dump();
  for (const nlohmann::json& one : listed["servers"]) {
    if (one["name"] != server || one["state"] != "dead") continue;
    const Outcome removed = cluster.Shoal({"remove", one["id"].dump(), "--force"});
    EXPECT_EQ(removed.exit, 0) << removed.Text();
  }
  ExpectWellAgain(cluster);
}

std::string CopyDisk(Cluster& cluster, const std::string& server, bool running) {
  if (std::string short_of = AwaitCopies(cluster); !short_of.empty()) return short_of;
  if (running) {
    cluster.Freeze(server);
  } else {
    EndServer(cluster, server, SIGTERM);
  }
  const std::string failed = CopyInto(DataOf(cluster, server), cluster.dir() + "/older");
  cluster.Thaw(server);
  cluster.StartMissing();
  if (!failed.empty()) std::filesystem::remove_all(cluster.dir() + "/older");
  return failed;
}

void PutBackCopy(Cluster& cluster, const std::string& server, bool running) {
  EXPECT_EQ(AwaitCopies(cluster), "");
  EndServer(cluster, server, running ? SIGKILL : SIGTERM);
  EXPECT_EQ(EmptyOut(DataOf(cluster, server)), "");
  EXPECT_EQ(CopyInto(cluster.dir() + "/older", DataOf(cluster, server)), "");
  std::filesystem::remove_all(cluster.dir() + "/older");
  cluster.StartMissing();
  ExpectWellAgain(cluster);
}

std::string FailDisk(Cluster& cluster, const std::string& server) {
  if (std::string short_of = AwaitCopies(cluster); !short_of.empty()) return short_of;
  return FailureOf({"mount", "-o", "remount,abort", DataOf(cluster, server)});
}

void RepairDisk(Cluster& cluster, const std::string& server) {
  const std::string directory = DataOf(cluster, server);
  EXPECT_TRUE(Eventually([&] { return cluster.Shoal({"health", "DISK_FAILED"}).exit == 1; }, kUntilWhole));
  EndServer(cluster, server, SIGTERM);
  // Retry the unmount, since the server's process may still be closing its files.
  ASSERT_TRUE(Eventually([&] { return FailureOf({"umount", directory}).empty(); }));
  // A mount namespace that was created meanwhile keeps the failed file system mounted, and mount(8) would reuse its
  // loop device. So replace the image with a copy, which gets a new device.
  const std::string image = ImageOf(directory);
  ASSERT_EQ(FailureOf({"cp", "--sparse=always", image, image + ".new"}), "");
  std::filesystem::rename(image + ".new", image);
  const Outcome checked = RunProgram({"e2fsck", "-y", image}, Milliseconds(120000));
  EXPECT_LE(checked.exit, 1) << checked.Text();  // e2fsck exits with 1 if it has corrected something
  ASSERT_EQ(MountImage(directory), "");
  cluster.StartMissing();
  ExpectWellAgain(cluster);
}

}  // namespace shoal::test
