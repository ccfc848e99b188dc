// Places the parts of erasure-coded chunks: at most one per machine and, with several racks, at most m (the parity
// count) per rack.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string_view>

#include "common/erasure/shape.h"
#include "metaserver/placement/placement.h"

namespace shoal {

// The location and status of one chunkserver, live or not.
struct PartSite {
  ServerId server;
  std::string rack, host;
  std::string storage_class{};
  bool takes = true;   // false if it accepts no new data at the moment, where the caller cares about that
  bool counts = true;  // false if it is draining, was replaced, or has been unusable for the `narrow-after` time
};

// The placement requirements of an erasure-coded chunk. Must not outlive the string behind `storage_class`.
struct PartRules {
  Shape shape;
  std::string_view storage_class{};  // empty: any
  bool less_safe = false;            // allows exceeding the limit of parts per rack if it can't be met
};

// How many of a chunk's parts exceed the limits per machine and per rack.
struct PartExcess {
  uint32_t on_machines = 0, in_racks = 0;
  explicit operator bool() const { return on_machines || in_racks; }
  auto operator<=>(const PartExcess&) const = default;
};

// The locations of all servers at one moment (Chunkservers::Sites), for placing erasure-coded parts. Cheap to copy; any
// thread may use its own copy.
class PartSites {
 public:
  PartSites() : PartSites(std::vector<PartSite>()) {}
  explicit PartSites(const std::vector<PartSite>& sites);

  const PartSite* Find(ServerId server) const;  // null if the server was removed
  bool Counts(ServerId server) const { return Find(server) && Find(server)->counts; }
  // Returns the number of racks with a usable server (PartSite::counts), of any class, since replicas are spread over
  // all of them.
  size_t racks() const { return racks_; }
  // Returns the number of machines with a usable server of this class.
  uint32_t Machines(std::string_view storage_class) const;
  // Returns whether there are enough machines and racks for the k+m parts of `rules`. Ignores free space and brief
  // outages, so that the chosen code does not flap.
  bool Fits(const PartRules& rules) const;
  // Returns the code with the largest k, up to that of `rules` and with the same m, that the cluster can place. The
  // result converts to false if there is none.
  Shape Widest(PartRules rules) const;
  // Returns the most parts of one chunk that a rack may hold: m, or k+m if the rack limit does not apply.
  uint32_t RackLimit(const PartRules& rules) const;
  // Returns how far a chunk with parts on `holders` exceeds the limits per machine and rack. The result converts to
  // false if it keeps them.
  PartExcess ExcessOf(std::span<const ServerId> holders, const PartRules& rules) const;
  // Returns the rules for moving a part of a chunk whose parts are on `holders`. If those parts are within the limit
  // per rack, clears `less_safe`, so that no move exceeds the limit. Unlike a conversion, a move does not check whether
  // a clone or snapshot shares the chunk and relies on that limit.
  PartRules RulesForMoves(std::span<const ServerId> holders, PartRules rules) const;

  // Chooses servers for all k+m parts among the `candidates` of the right class with room for `part_bytes`. Returns
  // none if there are too few. The order is random, to spread the data parts, which get the reads. The caller must
  // reserve the space.
  std::vector<ServerId> PlaceAll(const std::vector<PlacementCandidate>& candidates, const PartRules& rules,
                                 uint64_t part_bytes, bool use_reserve, std::mt19937_64& rng) const;
  // Chooses a server for one missing part, never on the machine of one of `others`. If necessary it accepts another
  // storage class, and then a rack at its limit; the balancer corrects both later.
  std::optional<ServerId> PlaceOne(const std::vector<PlacementCandidate>& candidates, const PartRules& rules,
                                   std::span<const ServerId> others, uint64_t part_bytes, std::mt19937_64& rng) const;

  // Returns how many bytes of file data fit into the space in `shares` when coded by `rules`, using only usable
  // servers.
  uint64_t CodedSpace(const std::vector<SpaceShare>& shares, const PartRules& rules) const;

 private:
  uint32_t Places(std::string_view storage_class, uint32_t per_rack) const;
  // Returns the candidates that can hold another part of a chunk whose other parts are on `others`.
  std::vector<const PlacementCandidate*> Takers(const std::vector<PlacementCandidate>& candidates,
                                                std::span<const ServerId> others, std::string_view storage_class,
                                                uint32_t per_rack, uint64_t room) const;

  using SiteMap = std::map<ServerId, PartSite>;
  using MachineCounts = std::map<std::string, std::map<std::string, uint32_t>, std::less<>>;
  std::shared_ptr<const SiteMap> sites_;
  // Number of usable machines, by storage class ("" for all classes) and then by rack.
  std::shared_ptr<const MachineCounts> machines_;
  size_t racks_ = 0;
};

}  // namespace shoal
