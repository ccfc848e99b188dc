#include "metaserver/registry/reach.h"

#include <algorithm>

namespace shoal::meta {
namespace {

// Makes `known` list the unreachable servers in `told`; existing entries keep their start time. Returns true if an
// entry was removed.
bool Update(const Reach::Told& told, BootTime now, Reach::Servers* known) {
  const bool better = std::erase_if(*known, [&](const auto& entry) { return !told.contains(entry.first); }) > 0;
  for (const auto& [server, why] : told) {
    Reach::Broken& broken = (*known)[server];
    if (broken.since == BootTime{0}) broken.since = now;
    if (!why.text.empty()) broken.why = why;
  }
  return better;
}

}  // namespace

void Reach::Registered(ServerId server, std::string machine, bool loopback) {
  Unplace(server);
  ++machines_[machine];
  loopbacks_ += loopback;
  places_[server] = {std::move(machine), loopback};
  by_metaserver_.erase(server);
}

void Reach::Unplace(ServerId server) {
  const auto place = places_.find(server);
  if (place == places_.end()) return;
  const auto machine = machines_.find(place->second.machine);
  if (--machine->second == 0) machines_.erase(machine);
  loopbacks_ -= place->second.loopback;
  places_.erase(place);
}

bool Reach::IsHidden(ServerId server) const {
  if (!mixed()) return false;
  const auto place = places_.find(server);
  return place != places_.end() && place->second.loopback;
}

bool Reach::Say(ServerId from, const Told& told, BootTime now) {
  if (told.empty()) return by_server_.erase(from) > 0;
  return Update(told, now, &by_server_[from]);
}

bool Reach::Say(SessionId from, const Told& told, BootTime now) {
  if (told.empty()) return by_session_.erase(from) > 0;
  return Update(told, now, &by_session_[from]);
}

void Reach::Forget(ServerId server) {
  by_server_.erase(server);
  by_metaserver_.erase(server);
  Unplace(server);
}

void Reach::Tried(ServerId server, const Status& connected, BootTime now) {
  if (connected) {
    by_metaserver_.erase(server);
    return;
  }
  Broken& broken = by_metaserver_[server];
  if (broken.since == BootTime{0}) broken.since = now;
  broken.why = WhyUnreached::Of(connected.error());
}

bool Reach::SetProbed(std::map<ServerId, Servers> failing) {
  const bool better = std::ranges::any_of(probed_, [&](const auto& before) {
    const auto now = failing.find(before.first);
    return now == failing.end() || now->second.size() < before.second.size();
  });
  probed_ = std::move(failing);
  return better;
}

bool Reach::ArePartitioned(ServerId a, ServerId b) const {
  auto says = [this](ServerId from, ServerId to) {
    const auto known = by_server_.find(from), probed = probed_.find(from);
    return (known != by_server_.end() && known->second.contains(to)) ||
           (probed != probed_.end() && probed->second.contains(to));
  };
  if (says(a, b) || says(b, a)) return true;
  if (!mixed()) return false;
  auto first = places_.find(a), second = places_.find(b);
  return first != places_.end() && second != places_.end() && first->second.machine != second->second.machine &&
         (first->second.loopback || second->second.loopback);
}

Reach::BrokenLinks Reach::ListBroken() const {
  BrokenLinks ends;
  for (const auto* links : {&by_server_, &probed_}) {
    for (const auto& [from, broken] : *links) {
      for (const auto& [to, why] : broken) {
        ends[from].insert(to);
        ends[to].insert(from);
      }
    }
  }
  return ends;
}

BootTime Reach::ReportedSince(ServerId from, ServerId to) const {
  const auto known = by_server_.find(from);
  return known != by_server_.end() && known->second.contains(to) ? known->second.at(to).since : BootTime{0};
}

bool Reach::CanReach(SessionId from, ServerId to) const {
  auto known = by_session_.find(from);
  return known == by_session_.end() || !known->second.contains(to);
}

}  // namespace shoal::meta
