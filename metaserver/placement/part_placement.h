// Where the parts of coded chunks may lie: one on a machine and, with several racks, at most m in a rack.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string_view>

#include "common/erasure/shape.h"
#include "metaserver/placement/placement.h"

namespace shoal {

// A server, live or not. A plain value.
struct PartSite {
  ServerId server;
  std::string rack, host;
  std::string storage_class{};
  bool knows_parts = true;
  bool counts = true;  // false: it is being drained, was replaced, or has been of no use for `narrow-after`
};

// What a chunk asks of the servers. Lives no longer than the name of the class.
struct PartRules {
  Shape shape;
  std::string_view storage_class{};  // empty: any
  bool less_safe = false;            // the rule for racks counts only if it can be kept
};

// By how many parts a placement breaks each rule. A plain value.
struct PartExcess {
  uint32_t on_machines = 0, in_racks = 0;
  explicit operator bool() const { return on_machines || in_racks; }
  auto operator<=>(const PartExcess&) const = default;
};

// All servers at one moment (Chunkservers::Sites). Pure, and a plain value that is cheap to copy: any thread may have
// one.
class PartSites {
 public:
  PartSites() : PartSites(std::vector<PartSite>()) {}
  explicit PartSites(const std::vector<PartSite>& sites);

  const PartSite* Find(ServerId server) const;  // null: it was removed
  bool Counts(ServerId server) const { return Find(server) && Find(server)->counts; }
  // Racks of all servers that count, whatever their class or version: replicas are spread over them all.
  size_t racks() const { return racks_; }
  // Machines with a server of the class that counts and knows parts.
  uint32_t Machines(std::string_view storage_class) const;
  // Whether these machines can hold the shape. Neither room nor short absences matter, so that shapes don't flap.
  bool Fits(const PartRules& rules) const;
  // The widest that fits, with the same m and no greater k. False: none does.
  Shape Widest(PartRules rules) const;
  // The most parts that a rack may hold: m, or all.
  uint32_t RackLimit(const PartRules& rules) const;
  // `holders`: the servers of a chunk's parts. False: they keep the rules.
  PartExcess ExcessOf(std::span<const ServerId> holders, const PartRules& rules) const;
  // No move lifts the rule for racks from parts that keep it. Only a conversion may, which knows who shares the chunk.
  PartRules RulesForMoves(std::span<const ServerId> holders, PartRules rules) const;

  // The servers of parts 1 to k+m, among `candidates` of the class that have room for `part_bytes`; empty if there are
  // too few. Their order is random, since data parts get the reads. The caller promises the room.
  std::vector<ServerId> PlaceAll(const std::vector<PlacementCandidate>& candidates, const PartRules& rules,
                                 uint64_t part_bytes, bool use_reserve, std::mt19937_64& rng) const;
  // The server for a missing part, never on the machine of one of the `others`. Another class, and then a rack that has
  // its share, are better than no part: the balancer mends both.
  std::optional<ServerId> PlaceOne(const std::vector<PlacementCandidate>& candidates, const PartRules& rules,
                                   std::span<const ServerId> others, uint64_t part_bytes, std::mt19937_64& rng) const;

  // As UsableSpace, in the shape and on the servers that count.
  uint64_t CodedSpace(const std::vector<SpaceShare>& shares, const PartRules& rules) const;

 private:
  uint32_t Places(std::string_view storage_class, uint32_t per_rack) const;
  // Those that can take a part beside `others`.
  std::vector<const PlacementCandidate*> Takers(const std::vector<PlacementCandidate>& candidates,
                                                std::span<const ServerId> others, std::string_view storage_class,
                                                uint32_t per_rack, uint64_t room) const;

  using SiteMap = std::map<ServerId, PartSite>;
  using MachineCounts = std::map<std::string, std::map<std::string, uint32_t>, std::less<>>;
  std::shared_ptr<const SiteMap> sites_;
  std::shared_ptr<const MachineCounts> machines_;  // by class ("": all) and rack
  size_t racks_ = 0;
};

}  // namespace shoal
