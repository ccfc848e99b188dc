#include "tests/fault/standby_faults.h"

#include <gtest/gtest.h>
#include <signal.h>

#include <cerrno>
#include <filesystem>

#include "tests/cluster/support/standbys.h"

namespace shoal::test {

StandbyFaults::StandbyFaults(Cluster& cluster, uint64_t seed, bool long_ones)
    : cluster_(cluster), disks_(cluster, cluster.Metaservers()), random_(seed), long_ones_(long_ones) {}

const std::vector<std::string>& StandbyFaults::Kinds() {
  static const std::vector<std::string> kinds{"kill-primary",   "kill-standby",   "stop-primary",   "stop-standby",
                                              "freeze-primary", "freeze-standby", "hang-primary",   "hang-standby",
                                              "fill-primary",   "fill-standby",   "switch-standby", "join-standby",
                                              "power-one",      "power-two",      "power-all",      "etcd-leader",
                                              "etcd-away",      "etcd-wiped",     "etcd-all-wiped"};
  return kinds;
}

Milliseconds StandbyFaults::Duration(const std::string& kind) {
  if (long_ones_ && kind == "etcd-away") return Milliseconds(130'000);
  if (long_ones_ && kind.starts_with("freeze") && Below(3) == 0) return Milliseconds(6000 + Below(54'000));
  if (kind.starts_with("switch") || kind.starts_with("join")) return Milliseconds(0);
  return Milliseconds(500 + Below(5000));
}

std::string StandbyFaults::Strike(const std::string& kind) {
  struck_ = true;
  const std::string verb = kind.substr(0, kind.find('-'));
  victim_ = kind.ends_with("standby") ? StandbysOf(cluster_).at(Below(2)) : PrimaryOf(cluster_);
  if (verb == "etcd") return StrikeEtcd(kind);
  if (verb == "power") return CutPower(kind);
  if (verb == "switch") return SwitchTo(victim_);
  if (verb == "join") return KillJoining();
  if (verb == "kill") cluster_.Kill(victim_);
  if (verb == "stop") StopServer(cluster_, victim_);
  if (verb == "freeze") {
    cluster_.Freeze(victim_);
    undo_ = [this] { cluster_.Thaw(victim_); };
  }
  if (verb == "hang") {
    disks_.Hang(victim_, true);
    undo_ = [this] { disks_.Hang(victim_, false); };
  }
  if (verb == "fill") {
    disks_.FailWrites(victim_, ENOSPC);
    undo_ = [this] {
      EXPECT_TRUE(Eventually([this] { return cluster_.Pid(victim_) <= 0; })) << victim_ << " goes on without a disk";
      disks_.FailWrites(victim_, 0);
    };
  }
  return {};
}

void StandbyFaults::Heal() {
  if (undo_) std::exchange(undo_, nullptr)();
  if (std::exchange(struck_, false)) cluster_.StartMissing();
}

std::string StandbyFaults::SwitchTo(const std::string& name) {
  const Outcome switched = cluster_.Shoal({"meta", "switch-to", name});
  return switched.exit == 0 ? "" : switched.Text();
}

std::string StandbyFaults::KillJoining() {
  cluster_.Kill(victim_);
  const std::string point = Below(2) ? "standby:copying" : "standby:switched";
  StartMetaserver(cluster_, victim_, true,
                  {"/usr/bin/env", "SHOAL_TEST_KILL_AT=" + point, Program("shoal-metaserver")});
  EXPECT_TRUE(Eventually([this] { return cluster_.Pid(victim_) <= 0; })) << victim_ << " has not died at " << point;
  return {};
}

// Cuts the power of one, two or all three metaservers, as `kind` says, and kills their etcd members. The primary is
// always among them.
std::string StandbyFaults::CutPower(const std::string& kind) {
  std::vector<std::string> all = StandbysOf(cluster_);
  std::ranges::shuffle(all, random_);
  all.resize(kind == "power-one" ? 0 : kind == "power-two" ? 1 : 2);
  all.push_back(victim_);
  disks_.Cut(all, std::array{"none", "random", "prefix"}.at(Below(3)), random_());
  for (const std::string& name : all) cluster_.Kill(EtcdOf(name));
  return {};
}

std::string StandbyFaults::StrikeEtcd(const std::string& kind) {
  const auto wipe = [this](const std::string& metaserver) {
    std::filesystem::remove_all(cluster_.dir() + "/" + EtcdOf(metaserver) + (Below(2) ? "" : "/data"));
  };
  if (kind == "etcd-leader") {
    victim_ = EtcdLeaderOf(cluster_);
    if (victim_.empty()) return "no etcd leads";
    if (std::string failed = SwitchTo(victim_); !failed.empty()) return failed;
    cluster_.StartMissing();  // waits until the former primary is in sync again
    cluster_.Kill(EtcdOf(victim_));
    cluster_.Kill(victim_);
  } else if (kind == "etcd-wiped") {
    victim_ = cluster_.Metaservers().at(Below(3));
    cluster_.Kill(EtcdOf(victim_));
    wipe(victim_);
  } else {
    for (const std::string& name : cluster_.Metaservers()) cluster_.Kill(EtcdOf(name));
  }
  if (kind != "etcd-all-wiped") return {};
  for (const std::string& name : cluster_.Metaservers()) wipe(name);
  undo_ = [this] {
    const auto starting = cluster_.BeginStartMissing();
    Outcome forced;
    EXPECT_TRUE(Eventually([&] {
      return (forced = cluster_.Shoal({"meta", "standby", "force", victim_})).exit == 0;
    })) << forced.Text();
    EXPECT_EQ(starting->Wait(Milliseconds(150'000)).exit, 0);
  };
  return {};
}

}  // namespace shoal::test
