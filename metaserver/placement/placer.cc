#include "metaserver/placement/placer.h"

#include <algorithm>
#include <unordered_map>
#include <utility>

namespace shoal {
namespace {

// How many candidates are compared for a chunk's first server, and for its second. Each comes from a different ring (a
// hashed order of all servers). Later servers are chosen from only two ring neighbours, which balances less well, so
// this is one more than the sample size of BestOfFew.
constexpr size_t kRingDraws = 4;

template <typename T>
bool IsAmong(const std::vector<T>& all, const T& one) {
  return std::find(all.begin(), all.end(), one) != all.end();
}

// Returns whether `distinct` has a label that is not in `used`. `distinct` has no duplicates, so the search ends within
// used.size() + 1 steps.
bool HasUnused(const std::vector<uint32_t>& distinct, const std::vector<uint32_t>& used) {
  return std::ranges::any_of(distinct, [&](uint32_t label) { return !IsAmong(used, label); });
}

}  // namespace

// The servers chosen so far for one chunk.
class Placer::Chain {
 public:
  // Only servers with more than `room` free bytes are picked, and never the server `without`.
  Chain(const Placer& placer, const Facts& facts, uint64_t room, ServerId without, std::mt19937_64& rng)
      : placer_(placer), facts_(facts), room_(room), without_(without), rng_(rng) {}

  // Adds a server that already has the chunk. If `counts`, it also counts toward the rack and host spread, and new
  // servers are sought among its ring neighbours.
  void AddHolder(ServerId server, bool counts) {
    holders_.push_back(server);
    const std::optional<Index> index = placer_.IndexOf(server);
    if (!index || !counts) return;
    members_.push_back(*index);
    used_.servers.push_back(*index);
    used_.racks.push_back(placer_.labels_[*index].rack);
    used_.hosts.push_back(placer_.labels_[*index].host);
  }

  // Adds the best of the nearest ring neighbours that can store the chunk and are accepted by `suits`. Returns false if
  // there is none.
  bool Grow(const std::function<bool(const Labels&)>& suits) {
    offers_.clear();
    const Copysets::Fits fits = [this, &suits](Index index) { return suits(placer_.labels_[index]) && Offer(index); };
    if (members_.size() > 1) {
      if (!ring_) ring_ = placer_.copysets_.RingOf(members_);
      placer_.copysets_.BesideIn(*ring_, members_, fits);
    } else if (!placer_.ids_.empty()) {
      DrawRings(fits);
    }
    if (offers_.empty()) return false;
    std::swap(offers_.front(), offers_[rng_() % offers_.size()]);  // so that ties are broken at random
    const auto* best = &offers_.front();
    for (const auto& offer : offers_) {
      if (IsBetterPlace(offer.first, best->first)) best = &offer;
    }
    if (members_.size() == 1) ring_ = best->second;
    chosen_.push_back(best->first.server);
    AddHolder(best->first.server, true);
    return true;
  }

  // Returns the chunk's servers so far, with their racks and hosts. A rack or host may be listed more than once.
  const Group& used() const { return used_; }
  const std::vector<ServerId>& chosen() const { return chosen_; }

 private:
  // Collects one candidate from each of a few rings (hashed orders of all servers). It is the next suitable server in
  // the ring after the chunk's only server or, if the chunk has no server yet, after a random server.
  void DrawRings(const Copysets::Fits& fits) {
    const Copysets& copysets = placer_.copysets_;
    const size_t first = rng_() % copysets.rings();
    for (size_t i = 0; i < kRingDraws; ++i) {
      drawn_ = (first + i) % copysets.rings();
      const Index from = members_.empty() ? static_cast<Index>(rng_() % placer_.ids_.size()) : members_.front();
      if (!copysets.After(drawn_, from, fits) && !fits(from)) return;
    }
  }

  bool Offer(Index index) {
    const ServerId server = placer_.ids_[index];
    if (server == without_ || IsAmong(holders_, server)) return false;
    std::optional<PlacementCandidate> candidate = facts_.candidate(server);
    if (!candidate || std::min(candidate->free, candidate->best_disk) <= room_) return false;
    if (std::ranges::any_of(holders_, [&](ServerId holder) { return facts_.partitioned(holder, server); }))
      return false;
    offers_.emplace_back(*std::move(candidate), drawn_);
    return true;
  }

  const Placer& placer_;
  const Facts& facts_;
  const uint64_t room_;
  const ServerId without_;
  std::mt19937_64& rng_;
  std::vector<ServerId> holders_, chosen_;
  std::vector<Index> members_;
  Group used_;
  std::optional<size_t> ring_;
  size_t drawn_ = 0;
  // The candidates of the current Grow, each with the ring that it came from.
  std::vector<std::pair<PlacementCandidate, size_t>> offers_;
};

void Placer::Update(std::span<const Site> sites) {
  sites = sites.first(std::min(sites.size(), Copysets::kMostServers));
  if (!std::ranges::equal(ids_, sites, {}, {}, &Site::server)) {
    ids_.clear();
    for (const Site& site : sites) ids_.push_back(site.server);
    copysets_ = Copysets(ids_);
  }
  std::unordered_map<std::string_view, Label> racks, hosts;
  auto label = [](auto& labels, auto name) {
    return labels.try_emplace(std::move(name), static_cast<Label>(labels.size())).first->second;
  };
  classes_.clear();
  labels_.clear();
  for (const Site& site : sites)
    labels_.push_back(
        {label(racks, site.rack), label(hosts, site.host), label(classes_, std::string(site.storage_class))});

  open_ = {};
  open_by_class_.assign(classes_.size() + 1, {});
  for (size_t i = 0; i < sites.size(); ++i) {
    if (!sites[i].open) continue;
    for (Group* group : {&open_, &open_by_class_[labels_[i].storage_class]}) {
      group->racks.push_back(labels_[i].rack);
      group->hosts.push_back(labels_[i].host);
      group->servers.push_back(static_cast<Label>(i));
    }
  }
  auto drop_repetitions = [](Group& group) {
    for (std::vector<Label>* list : {&group.racks, &group.hosts}) {
      std::sort(list->begin(), list->end());
      list->erase(std::unique(list->begin(), list->end()), list->end());
    }
  };
  drop_repetitions(open_);
  std::ranges::for_each(open_by_class_, drop_repetitions);
}

std::optional<Placer::Index> Placer::IndexOf(ServerId server) const {
  const auto found = std::lower_bound(ids_.begin(), ids_.end(), server);
  if (found == ids_.end() || *found != server) return std::nullopt;
  return static_cast<Index>(found - ids_.begin());
}

Placer::Label Placer::ClassLabel(std::string_view storage_class) const {
  const auto found = classes_.find(storage_class);
  return found == classes_.end() ? static_cast<Label>(classes_.size()) : found->second;
}

// Adds one server to `chain`. Tries a rack without a replica first, then a host without one, then any server; at each
// step, `storage_class` before other classes. Skips a step if no server that accepts replicas could satisfy it, since
// the search would visit all servers in vain.
bool Placer::AddReplica(std::string_view storage_class, Chain* chain) const {
  const Label wanted = ClassLabel(storage_class);
  const Group& used = chain->used();
  auto rank_of = [&](const Labels& labels) {
    const int crowding = !IsAmong(used.racks, labels.rack) ? 0 : IsAmong(used.hosts, labels.host) ? 2 : 1;
    return std::pair(crowding, !storage_class.empty() && labels.storage_class != wanted);
  };
  int crowding = 0;
  for (const auto domain : {&Group::racks, &Group::hosts, &Group::servers}) {
    for (const bool other_class : {false, true}) {
      if (!other_class && storage_class.empty()) continue;
      const Group& open = other_class ? open_ : open_by_class_[wanted];
      const std::pair rank(crowding, other_class);
      const bool last = domain == &Group::servers && other_class;
      if (!last && !HasUnused(open.*domain, used.*domain)) continue;
      if (chain->Grow([&](const Labels& labels) { return rank_of(labels) <= rank; })) return true;
    }
    ++crowding;
  }
  return false;
}

std::vector<ServerId> Placer::Replicas(const Facts& facts, const std::vector<ServerId>& existing, size_t count,
                                       std::string_view storage_class, std::mt19937_64& rng) const {
  auto pick = [&](ServerId without) {
    Chain chain(*this, facts, kPlacementReserve, without, rng);
    for (const ServerId server : existing) chain.AddHolder(server, facts.candidate(server).has_value());
    while (chain.chosen().size() < count) {
      if (!AddReplica(storage_class, &chain)) break;
    }
    return chain.chosen();
  };
  std::vector<ServerId> chosen = pick(ServerId());
  if (chosen.size() >= count) return chosen;
  // Too few servers were found, perhaps because a chosen server can't connect to the remaining candidates. So retry,
  // each time without one chosen server that has a broken link.
  for (const ServerId server : chosen) {
    if (std::ranges::none_of(ids_, [&](ServerId other) { return facts.partitioned(server, other); })) continue;
    std::vector<ServerId> others = pick(server);
    if (others.size() > chosen.size()) return others;
  }
  return chosen;
}

std::vector<ServerId> Placer::Parts(const Facts& facts, const std::vector<ServerId>& others, size_t count,
                                    const PartNeeds& needs, std::mt19937_64& rng) const {
  Chain chain(*this, facts, needs.room, ServerId(), rng);
  for (const ServerId server : others) chain.AddHolder(server, true);
  const Label wanted = ClassLabel(needs.storage_class);
  auto suits = [&](const Labels& labels) {
    return (needs.storage_class.empty() || labels.storage_class == wanted) &&
           !IsAmong(chain.used().hosts, labels.host) &&
           std::cmp_less(std::ranges::count(chain.used().racks, labels.rack), needs.per_rack);
  };
  while (chain.chosen().size() < count) {
    if (!chain.Grow(suits)) break;
  }
  return chain.chosen();
}

std::vector<ServerId> PlaceReplicas(const std::vector<PlacementCandidate>& all, const std::vector<ServerId>& existing,
                                    size_t count, std::mt19937_64& rng) {
  constexpr std::string_view kWanted = "wanted";
  std::map<ServerId, const PlacementCandidate*> by_id;
  for (const PlacementCandidate& c : all) by_id[c.server] = &c;
  std::vector<Placer::Site> sites;
  for (const auto& [id, c] : by_id) sites.push_back({id, c->rack, c->host, c->other_class ? "" : kWanted, HasRoom(*c)});
  Placer placer;
  placer.Update(sites);
  const auto candidate = [&](ServerId id) { return by_id.contains(id) ? std::optional(*by_id.at(id)) : std::nullopt; };
  const auto shuns = [&](ServerId a, ServerId b) { return by_id.contains(a) && IsAmong(by_id.at(a)->partitioned, b); };
  const auto partitioned = [&](ServerId a, ServerId b) { return shuns(a, b) || shuns(b, a); };
  return placer.Replicas({candidate, partitioned}, existing, count, kWanted, rng);
}

}  // namespace shoal
