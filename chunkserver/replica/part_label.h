// Converts a part's erasure coding parameters between their on-disk form (PartLabel) and pb::Coding.
#pragma once

#include "chunkserver/replica/layout.h"
#include "common/proto/coding.pb.h"

namespace shoal {

// Returns the label of part `number`, or an empty label for 0, which means a replica. Requires validated arguments.
inline PartLabel LabelOf(uint32_t number, const pb::Coding& coding) {
  if (number == 0) return {};
  return {.number = static_cast<uint8_t>(number),
          .matrix = static_cast<uint8_t>(coding.matrix()),
          .k = static_cast<uint8_t>(coding.k()),
          .m = static_cast<uint8_t>(coding.m()),
          .blocks = coding.blocks(),
          .table_digest = coding.table_digest()};
}

inline pb::Coding CodingOf(const PartLabel& label) {
  pb::Coding coding;
  coding.set_matrix(label.matrix);
  coding.set_k(label.k);
  coding.set_m(label.m);
  coding.set_blocks(label.blocks);
  coding.set_table_digest(label.table_digest);
  return coding;
}

}  // namespace shoal
