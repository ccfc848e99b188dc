// Faults of the storm: what is done to servers, and undone.
#pragma once

#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {

// The file of a client key that counts all the while: clients that work with it are not to notice anything. `renew`: it
// is made anew, with another key of the cluster. "" when that is done; else why not.
std::string StormKey(const Cluster& cluster);
std::string MakeStormKey(const Cluster& cluster, bool renew);

// Strikes one cluster, one thing at a time. Each fault leaves a good copy of every block. Owner: the storm's thread.
class Faults {
 public:
  virtual ~Faults() = default;
  // "" when it has struck; else why it could not.
  virtual std::string Strike(const std::string& kind) = 0;
  // For how long it is to be left.
  virtual Milliseconds Duration(const std::string& kind) = 0;
  virtual void Heal() = 0;
  const std::string& victim() const { return victim_; }

 protected:
  std::string victim_;
};

// Faults of servers and disks on this machine. At most one chunkserver suffers at once, and no block is flipped twice.
// Healing starts what was killed or stopped, thaws what was frozen, gives the disk room again, and does with
// whole disks what disk_faults.h says.
class ServerFaults : public Faults {
 public:
  ServerFaults(Cluster& cluster, uint64_t seed) : cluster_(cluster), random_(seed) {}
  ~ServerFaults() override { Heal(); }

  static constexpr const char* kOnFailingDisk = "chunkserver-2";  // see FailingDisk

  // Their names, as --faults takes them.
  static const std::vector<std::string>& Kinds();
  std::string Strike(const std::string& kind) override;
  Milliseconds Duration(const std::string& kind) override;
  void Heal() override;

 private:
  uint64_t Below(uint64_t limit) { return random_() % limit; }
  std::string AnyChunkserver();
  std::string ChangeKey();
  std::string RevokeKey();
  std::string Cut(const std::string& server);
  std::string Fill();
  std::string StrikeDisk(const std::string& verb);
  std::string Flip(const std::string& part);
  bool FlipIn(const std::string& path, const std::string& part);

  enum class State { kUp, kFrozen, kDown, kFailed, kBlank, kSnapshot, kCopied };
  Cluster& cluster_;
  std::mt19937_64 random_;
  State state_ = State::kUp;       // of the victim
  std::string ballast_;            // fills the disk
  std::set<std::string> flipped_;  // chunk and block
};

// Those of a program: `COMMAND kinds` prints their names, one a line, `COMMAND strike KIND` who has suffered and for
// how many milliseconds it is to be left (exit status 1: why it could not), `COMMAND heal` undoes it.
class CommandFaults : public Faults {
 public:
  explicit CommandFaults(std::string command) : command_(std::move(command)) {}
  static std::vector<std::string> Kinds(const std::string& command);
  std::string Strike(const std::string& kind) override;
  Milliseconds Duration(const std::string&) override { return duration_; }
  void Heal() override;

 private:
  std::string command_;
  Milliseconds duration_{0};
};

// Gives the chunkserver's data directory a small file system of its own; to be made before the cluster is. Needs root.
class SmallDisk {
 public:
  SmallDisk(std::string directory, const std::string& size);
  ~SmallDisk();
  bool mounted() const { return mounted_; }

 private:
  std::string directory_;
  bool mounted_ = false;
};

}  // namespace shoal::test
