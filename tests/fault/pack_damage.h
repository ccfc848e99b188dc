// Ways in which the test `corruption` damages packs, the files in which a chunkserver keeps many small replicas.
#pragma once

#include <random>
#include <string>
#include <vector>

#include "tests/support/packed.h"

namespace shoal::test {

const std::vector<std::string>& KindsOfPackDamage();
// Damages the packed replica `victim`, or its whole pack file, in the way that `kind` names. The kinds "others-data"
// and "others-slot" overwrite it with bytes of the replica `other`. Returns "", or why the damage could not be done.
std::string StrikePack(const std::string& kind, const Packed& victim, const Packed& other, std::mt19937_64& random);

}  // namespace shoal::test
