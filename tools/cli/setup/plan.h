// The plan of `shoal setup`: the steps that it will take on this machine, worked out before anything is changed.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/cluster/identity.h"
#include "tools/cli/cluster.h"
#include "tools/cli/command.h"
#include "tools/cli/setup/settings_file.h"

namespace shoal::cli::setup {

using Outcome = std::expected<void, Failure>;

// Converts the status of a setup step into an Outcome. On failure, the advice is `next` ("remove the cause" if empty),
// followed by running `shoal setup` again.
Outcome OutcomeOf(const Status& status, const std::string& next = {});
std::unexpected<Failure> Refusal(std::string why, std::string next);
std::expected<SettingsFile, Failure> LoadSettings(const std::string& program);

// The steps that `shoal setup` will run, and their shared state. Every step must be safe to repeat, and must leave the
// machine in a state from which another `shoal setup` can continue.
struct Plan {
  struct Step {
    std::string text;
    std::function<Outcome()> run;
  };
  void Add(std::string text, std::function<Outcome()> run) { steps.push_back({std::move(text), std::move(run)}); }
  void Save(const SettingsFile& file);  // adds a step that saves the file, if it has changes
  void Run(const std::vector<std::string>& words, const std::string& next);
  void Start(const std::string& unit);

  Command& command;
  ClientSettings cluster;  // settings for connecting to the cluster; usable before the key is installed
  ClusterKey key;          // the key as it will be installed
  std::vector<Step> steps;
  std::string advice;                        // text to print after the last step
  std::vector<std::string> new_directories;  // data directories that the plan adds to the servers' settings
  bool key_may_come = false;  // standard input is open but has been empty so far, so a key may still arrive
};

// The command-line options of `shoal setup` that concern this machine's servers.
struct ServerWishes {
  bool founds = false;
  std::vector<std::string> data;
  std::vector<std::string> ssd;  // data directories for a second chunkserver, on SSDs
  std::string metadata;
  bool no_standby = false;
};

// Adds the `wanted` data directories to `file`, the settings of `server`, beside those that it already uses, and plans
// their creation. Defined in directories.cc.
Outcome PlanDirectories(Plan& plan, const std::string& server, const std::vector<std::string>& wanted,
                        SettingsFile* file);
// Refuses a mount point at or above a server's data directory, which the mount would hide.
Outcome CheckHidesNoData(const Plan& plan, const std::string& mountpoint);
// Returns the absolute paths of the data directories in `file`, without any ":capacity=" suffix.
std::vector<std::string> DirectoriesIn(const SettingsFile& file);
// Returns whose data directory this is. The result is empty if no chunkserver has used it.
DirectoryIdentity IdentityIn(const std::string& directory);
// AwaitLateKey and CheckLateKey handle a cluster key that arrives late on standard input (Plan::key_may_come). Both
// fail if what arrives is not the key already installed. AwaitLateKey waits only if the plan adds data directories: up
// to 15 s, or up to 120 s if the terminal is prompting for a password. CheckLateKey waits up to `timeout`. Defined in
// late_key.cc.
Outcome AwaitLateKey(Plan& plan);
Outcome CheckLateKey(Plan& plan, Duration timeout = {});
// Returns the advice to print when `shoal setup` is given the key of another cluster. It recommends leaving this
// machine's cluster only if that cluster has no files. Defined in leave.cc.
std::string HowToLeave();
// The names of the settings file and the systemd unit of a machine's second chunkserver, which serves its SSDs
// (ssd.cc).
inline constexpr const char *kSsdSettings = "chunkserver-ssd", *kSsdUnit = "shoal-chunkserver@ssd";
// A chunkserver's name, rack and storage class, as the cluster knows them.
struct ServerLabels {
  std::string name, rack, storage_class;
};
// Completes the settings of the machine's main chunkserver (`first`) and of its SSD chunkserver (`ssd`). `labels` holds
// the main chunkserver's name, rack and storage class. `metadata` is the metaserver's data directory, or empty if no
// metaserver may run on this machine.
Outcome PlanSsd(Plan& plan, const ServerWishes& wishes, const ServerLabels& labels, const std::string& metadata,
                SettingsFile* first, SettingsFile* ssd);
// Warns if one chunkserver would have both spinning and solid-state disks.
void WarnOfMixedDisks(Plan& plan, const SettingsFile& file);
// Plans the steps that configure and start this machine's servers. Defined in server.cc.
Outcome PlanServer(Plan& plan, const ServerWishes& wishes);
// Plans the steps that set up health notifications. `target` is a program, a mailto: address or the URL of a webhook.
// Defined in notify.cc.
Outcome PlanMonitor(Plan& plan, const std::string& target);
// Plans the steps that mount the file system at `directory`, now and at each boot. Defined in mount.cc.
Outcome PlanMount(Plan& plan, const std::string& directory);

}  // namespace shoal::cli::setup
