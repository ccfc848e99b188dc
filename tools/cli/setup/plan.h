// The plan of `shoal setup`: what it will do on this machine, found out before anything is changed.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "tools/cli/cluster.h"
#include "tools/cli/command.h"
#include "tools/cli/setup/settings_file.h"

namespace shoal::cli::setup {

using Outcome = std::expected<void, Failure>;

// Of a step. `next`: empty for "run it again".
Outcome OutcomeOf(const Status& status, const std::string& next = {});
std::unexpected<Failure> Refusal(std::string why, std::string next);
std::expected<SettingsFile, Failure> LoadSettings(const std::string& program);

// Each step leaves the machine so that a new plan goes on from there, and does no harm when it is repeated.
struct Plan {
  struct Step {
    std::string text;
    std::function<Outcome()> run;
  };
  void Add(std::string text, std::function<Outcome()> run) { steps.push_back({std::move(text), std::move(run)}); }
  void Save(const SettingsFile& file);  // if it has changes
  void Run(const std::vector<std::string>& words, const std::string& next);
  void Start(const std::string& unit);

  Command& command;
  ClientSettings cluster;  // works before the key is installed
  ClusterKey key;          // as it will be installed
  std::vector<Step> steps;
  std::string advice;                        // for the end
  std::vector<std::string> new_directories;  // that the servers' settings gain
  bool key_may_come = false;                 // standard input is open, and has been silent
};

// What the operator has asked of a server. A plain value.
struct ServerWishes {
  bool founds = false;
  std::vector<std::string> data;
  std::vector<std::string> ssd;  // directories of a second chunkserver
  std::string metadata;
  bool no_standby = false;
};

// directories.cc: makes these the data directories of that server, beside those that it uses already.
Outcome PlanDirectories(Plan& plan, const std::string& server, const std::vector<std::string>& wanted,
                        SettingsFile* file);
// Refuses a mount point at or above a data directory.
Outcome CheckHidesNoData(const Plan& plan, const std::string& mountpoint);
// Without ":capacity=".
std::vector<std::string> DirectoriesIn(const SettingsFile& file);
// late_key.cc: while Plan::key_may_come, these refuse to go on once another cluster's key has come.
// Waits for a key before new directories are given to the installed key's cluster.
Outcome AwaitLateKey(Plan& plan);
Outcome CheckLateKey(Plan& plan, Duration patience = {});
// leave.cc: the next step when another cluster's key has come. It advises leaving only a cluster that has no files.
std::string HowToLeave();
// ssd.cc: the second chunkserver of a machine, which has its solid-state disks.
inline constexpr const char *kSsdSettings = "chunkserver-ssd", *kSsdUnit = "shoal-chunkserver@ssd";
// What the cluster knows a chunkserver by. A plain value.
struct ServerLabels {
  std::string name, rack, storage_class;
};
// Completes the settings of both chunkservers. `labels` are the first one's. `metadata` is the metaserver's directory,
// or empty if none may run here.
Outcome PlanSsd(Plan& plan, const ServerWishes& wishes, const ServerLabels& labels, const std::string& metadata,
                SettingsFile* first, SettingsFile* ssd);
// Warns if one chunkserver would have both spinning and solid-state disks.
void WarnOfMixedDisks(Plan& plan, const SettingsFile& file);
// server.cc
Outcome PlanServer(Plan& plan, const ServerWishes& wishes);
// notify.cc: `target` is a program, a mailto: address or the URL of a webhook.
Outcome PlanMonitor(Plan& plan, const std::string& target);
// mount.cc
Outcome PlanMount(Plan& plan, const std::string& directory);

}  // namespace shoal::cli::setup
