// Damage of the corruption run: what is done to packs.
#pragma once

#include <random>
#include <string>
#include <vector>

#include "tests/support/packed.h"

namespace shoal::test {

const std::vector<std::string>& KindsOfPackDamage();
// Damages the victim, or its whole pack, perhaps with something of `other`. "" or why that was not done.
std::string StrikePack(const std::string& kind, const Packed& victim, const Packed& other, std::mt19937_64& random);

}  // namespace shoal::test
