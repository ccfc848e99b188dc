// Descriptions of why a running chunkserver can't be used.
#pragma once

#include "common/cluster/states.h"

namespace shoal {

// Returns a phrase that describes the impairment, to follow the server's name in a sentence.
constexpr const char* ImpairmentText(Impairment impairment) {
  switch (impairment) {
    case Impairment::kUnreachable: return "does not answer at its address";
    case Impairment::kLargePacketsLost: return "loses large packets";
    case Impairment::kNoOutbound: return "can't connect to other chunkservers";
    case Impairment::kSlowLink: return "answers far more slowly than the other chunkservers";
    case Impairment::kSlowDisk: return "has a disk that is far slower than those of the other chunkservers";
    case Impairment::kTransfersStall: return "has connections that stall in the middle of large transfers";
    case Impairment::kCrashLoop: return "crashes again and again";
    case Impairment::kNone: break;
  }
  return "works";
}

}  // namespace shoal
