// Tests client keys, which give a user limited access: working with one, revoking it, and rotating the cluster key that
// they are derived from while mounts are running.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <future>

#include "common/os/descriptor.h"
#include "tests/cluster/support/cluster.h"

namespace shoal::test {
namespace {

namespace fs = std::filesystem;

// The test user's uid on this machine, and the uid that the client key maps it to. Used only if the test runs as root.
constexpr uid_t kLocal = 65534, kInCluster = 2001;

class ClientKeys : public testing::Test {
 protected:
  void SetUp() override {
    cluster_ = Cluster::Start();
    ASSERT_NE(cluster_, nullptr);
    fs::create_directories(home_.path() + "/.config/shoal");
    fs::create_directories(home_.path() + "/bin");
    struct stat st {};
    if (is_root_ && stat("/dev/fuse", &st) == 0) {  // open it to all users, as udev does; containers may not
      fuse_mode_ = st.st_mode & 07777;
      chmod("/dev/fuse", 0666);
    }
    // Copy the program, since the test user may have no access to the build directory.
    fs::copy_file(Program("shoal"), home_.path() + "/bin/shoal");
    Own();
  }
  void TearDown() override {
    // Unmount the home directory first, since a mount there hides the mount at ~/m.
    if (cluster_) (void)cluster_->Shoal({"umount", "--force", home_.path()});
    (void)AsUser("mountpoint -q m && shoal umount --force m");
    if (fuse_mode_) chmod("/dev/fuse", fuse_mode_);
  }
  void Own() {
    if (is_root_) {
      ASSERT_EQ(Shell("chown -R " + std::to_string(kLocal) + " " + home_.path()).exit, 0);
    }
  }
  // Runs a shell command as the test user, in that user's home, with only PATH and HOME in the environment.
  Outcome AsUser(const std::string& command) {
    return RunProgram(
        {"env", "-i", "PATH=" + home_.path() + "/bin:/usr/bin:/bin", "HOME=" + home_.path(), "sh", "-c", command},
        Milliseconds(60000), home_.path(), is_root_ ? kLocal : 0);
  }
  // Runs `shoal key client WORDS...`, and installs the new key as the test user's ~/.config/shoal/client.key.
  void GiveKey(std::vector<std::string> words) {
    words.insert(words.begin(), {"key", "client"});
    const Outcome made = cluster_->Shoal(words);
    ASSERT_EQ(made.exit, 0) << made.Text();
    said_ = made.err;
    const std::string path = home_.path() + "/.config/shoal/client.key";
    std::ofstream(path + ".new") << made.out;
    ASSERT_EQ(chmod((path + ".new").c_str(), 0600), 0);
    if (is_root_) {
      ASSERT_EQ(chown((path + ".new").c_str(), kLocal, kLocal), 0);
    }
    fs::rename(path + ".new", path);
  }
  void ExpectSays(const Outcome& outcome, int exit, const std::string& text) {
    EXPECT_EQ(outcome.exit, exit) << outcome.Text();
    EXPECT_NE(outcome.Text().find(text), std::string::npos) << text << "\n" << outcome.Text();
  }

  const bool is_root_ = geteuid() == 0;
  const uid_t owner_ = is_root_ ? kInCluster : geteuid();
  std::unique_ptr<Cluster> cluster_;
  TempDir home_;
  std::string said_;      // what `shoal key client` wrote to stderr in the last GiveKey
  mode_t fuse_mode_ = 0;  // the original mode of /dev/fuse, or 0 if it was not changed
};

TEST_F(ClientKeys, AnOrdinaryUserListsCopiesAndMounts) {
  ASSERT_EQ(mkdir(cluster_->Path("home").c_str(), 0755), 0);
  if (is_root_) {
    ASSERT_EQ(chown(cluster_->Path("home").c_str(), owner_, owner_), 0);
  }
  GiveKey({"alice", "--squash", std::to_string(owner_), "--until", "2099-06-30"});
  EXPECT_NE(said_.find("as user " + std::to_string(owner_)), std::string::npos) << said_;
  EXPECT_NE(said_.find("expires at 2099-07-01 00:00:00"), std::string::npos) << said_;

  ExpectSays(AsUser("shoal ls shoal:/"), 0, "home");
  ExpectSays(AsUser("SHOAL_KEY=other.key shoal ls shoal:/"), 3, "other.key");
  ExpectSays(AsUser("echo hello > f && shoal cp f shoal:/home/f && shoal cat shoal:/home/f"), 0, "hello");
  ExpectSays(AsUser("mkdir m && shoal mount -o nosharecache m && cat m/home/f"), 0, "hello");
  // A file that the user creates must belong to the local uid in the user's mount, and to the key's uid in the cluster.
  EXPECT_EQ(AsUser("cp f m/home/g && test -O m/home/g && chmod 600 m/home/g && cat m/home/g").out, "hello\n");
  struct stat st {};
  ASSERT_EQ(stat(cluster_->Path("home/g").c_str(), &st), 0);
  EXPECT_EQ(st.st_uid, owner_);
  if (is_root_) ExpectSays(AsUser("touch m/not-his"), 1, "Permission denied");
  for (const char* verb : {"status", "stat shoal:/home", "fsck", "scrub", "mode"})
    ExpectSays(AsUser("shoal " + std::string(verb)), 1, "is a client key, which does not allow that\n  next: name the");

  const nlohmann::json listed = cluster_->Json({"key", "list"});
  ASSERT_EQ(listed["keys"].size(), 1u) << listed;
  EXPECT_EQ(listed["keys"][0]["name"], "alice");
  EXPECT_EQ(listed["keys"][0]["clients"], 1);
  EXPECT_TRUE(listed["keys"][0]["last_used"].is_string());

  ExpectSays(cluster_->Shoal({"key", "revoke", "alice"}), 0, "The key 'alice' is revoked. 1 client used it.");
  EXPECT_TRUE(Eventually([&] { return AsUser("cat m/home/f").Text().find("Permission denied") != std::string::npos; }));
  ExpectSays(AsUser("shoal ls shoal:/"), 3, "the key 'alice' was revoked at");
  ExpectSays(AsUser("cat .local/state/shoal/*"), 0,
             "the metaserver refuses this client: the key 'alice' was revoked at");
  const Outcome renewed = cluster_->Shoal({"key", "client", "alice", "--renew"});
  ExpectSays(renewed, 1, "the client key 'alice' was revoked at ");
  ExpectSays(renewed, 1, ": make a new one, without --renew");
  // Install a new key with the same name. The running mount must pick it up, along with its read-only restriction.
  GiveKey({"alice", "--squash", std::to_string(owner_), "--read-only"});
  EXPECT_TRUE(Eventually([&] { return AsUser("cat m/home/f").out == "hello\n"; }));
  ExpectSays(AsUser("echo more >> m/home/f"), 2, "Read-only file system");
  ExpectSays(AsUser("shoal cp f shoal:/home/h"), 1, "Read-only file system (the key 'alice' is read-only)");
  EXPECT_EQ(AsUser("shoal umount m").exit, 0);
}

TEST_F(ClientKeys, AMountThatMayNotOpenTheDeviceSaysWhatHelps) {
  if (!is_root_) GTEST_SKIP() << "it takes root to give a process another /dev/fuse";
  GiveKey({"alice"});
  ASSERT_EQ(AsUser("mkdir m").exit, 0);
  const std::string user = std::to_string(kLocal);
  const Outcome refused =
      RunProgram({"unshare", "-m", "sh", "-c",
                  "touch closed && chmod 600 closed && mount --bind closed /dev/fuse && exec setpriv --reuid " + user +
                      " --regid " + user +
                      " --clear-groups env -i HOME=$PWD PATH=$PWD/bin:/usr/bin:/bin shoal mount -o nosharecache m"},
                 Milliseconds(60000), home_.path());
  ExpectSays(refused, 1, "this user can't open /dev/fuse; its mode should be 0666\n  next: as root: chmod 666 /dev/");
}

// `shoal mount ~` hides the mount's own key file and log under the mount point. The mount must still be able to reread
// the key and reopen the log while it serves.
TEST_F(ClientKeys, AMountCoversItsOwnFiles) {
  ASSERT_EQ(mkdir(cluster_->Path("home").c_str(), 0755), 0);
  if (is_root_) {
    ASSERT_EQ(chown(cluster_->Path("home").c_str(), owner_, owner_), 0);
  }
  GiveKey({"alice", "--squash", std::to_string(owner_)});
  const Descriptor home(open(home_.path().c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  const std::string covered = "/proc/self/fd/" + std::to_string(home.get()) + "/";
  const Outcome mounted = AsUser("shoal mount . -o nosharecache,log=mount.log,pid_file=mount.pid");
  ASSERT_EQ(mounted.exit, 0) << mounted.Text();
  // The upgraded mount process must also keep access to the hidden key file and log.
  const Outcome upgraded = cluster_->Shoal({"mount", "--upgrade", home_.path()});
  ASSERT_EQ(upgraded.exit, 0) << upgraded.Text();

  std::ofstream(covered + ".config/shoal/client.key") << "no key";
  const auto log = [&] { return ReadFile(covered + "mount.log"); };
  ASSERT_TRUE(Eventually([&] { return log().find("the key of before stays in use") != std::string::npos; })) << log();
  fs::rename(covered + "mount.log", covered + "mount.log.1");
  ASSERT_EQ(kill(std::stoi(ReadFile(covered + "mount.pid")), SIGHUP), 0);
  ASSERT_TRUE(Eventually([&] { return fs::exists(covered + "mount.log"); }));
  const std::string use = "cd " + home_.path() + "/home && echo hello > f && ls && cat f";
  EXPECT_EQ(RunProgram({"sh", "-c", use}, Milliseconds(60000), "/", is_root_ ? kLocal : 0).out, "f\nhello\n");
  EXPECT_EQ(cluster_->Shoal({"umount", home_.path()}).exit, 0);
}

TEST_F(ClientKeys, TheClustersKeyIsChangedInThreeSteps) {
  GiveKey({"laptop"});
  EXPECT_NE(said_.find("Whoever has it may act as any user, root included."), std::string::npos) << said_;
  const std::string before = ReadFile(cluster_->dir() + "/cluster.key");
  ASSERT_EQ(AsUser("mkdir m && shoal mount -o nosharecache m").exit, 0);
  std::ofstream(cluster_->Path("f")) << "hello";

  ExpectSays(cluster_->Shoal({"key", "use"}), 1, "has no other key");
  ExpectSays(cluster_->Shoal({"key", "add"}), 0, "All servers and mounts have it. Next: shoal key use");
  ExpectSays(cluster_->Shoal({"key", "drop"}), 1, "has no old key");
  ExpectSays(cluster_->Shoal({"key", "use"}), 0, "All servers and mounts have it. Next: shoal key drop");
  ExpectSays(cluster_->Shoal({"key", "drop"}), 1,
             "these client keys were made from the old key, and end with it: laptop");
  // Renew the client key, but don't install it: `key drop` must refuse while the mount uses the old one. After a
  // remount, the new session has not yet reported its key, so `key drop` must wait.
  ASSERT_EQ(cluster_->Shoal({"key", "client", "laptop", "--renew"}).exit, 0);
  ExpectSays(cluster_->Shoal({"key", "drop"}), 1,
             "these still use the old key: clients with the key 'laptop'\n"
             "  next: bring the new key file of 'laptop' to its client\n");
  ASSERT_EQ(AsUser("shoal umount m && shoal mount -o nosharecache m").exit, 0);
  auto drop = std::async(std::launch::async, [&] { return cluster_->Shoal({"key", "drop"}); });
  EXPECT_EQ(drop.wait_for(std::chrono::seconds(2)), std::future_status::timeout);
  // While `key drop` waits, make a client key from the old cluster key. It must stop being valid with that key.
  const std::string old = home_.path() + "/old.key";
  std::ofstream(old) << before;
  ASSERT_EQ(chmod(old.c_str(), 0600), 0);
  ASSERT_EQ(cluster_->Shoal({"key", "client", "guest", "--key", old}).exit, 0);
  GiveKey({"laptop", "--renew"});
  ExpectSays(drop.get(), 0, "The old key counts no more on this machine.");
  ExpectSays(cluster_->Shoal({"key", "list"}), 0, "ended: the cluster's key was changed");
  const nlohmann::json listed = cluster_->Json({"key", "list"});
  ASSERT_EQ(listed["keys"].size(), 2u) << listed;
  EXPECT_EQ(listed["keys"][0]["name"], "guest");
  EXPECT_EQ(listed["keys"][0]["cluster_key_changed"], true);
  EXPECT_EQ(listed["keys"][1]["cluster_key_changed"], false);
  EXPECT_EQ(AsUser("cat m/f").out, "hello");
  EXPECT_EQ(ReadFile(cluster_->Path("f")), "hello");
  ASSERT_EQ(ReadFile(cluster_->dir() + "/cluster.key").size(), before.size());

  // The old cluster key must now be refused.
  EXPECT_TRUE(Eventually([&] { return cluster_->Shoal({"status", "--key", old}).exit == 3; }));
  EXPECT_EQ(cluster_->Shoal({"status"}).exit, 0);
  EXPECT_EQ(AsUser("shoal umount m").exit, 0);
}

}  // namespace
}  // namespace shoal::test
