// Water levels: how full servers should be, and who gives how much to whom for that. Pure functions.
#pragma once

#include <cstdint>
#include <vector>

namespace shoal {

// One server as a vessel. A plain value.
struct Vessel {
  double capacity = 0;
  double used = 0;
  double limit = 0;  // what it can hold at most: less than `capacity` where others have filled its disks
  double fixed = 0;  // of `used`: what can't be moved
};

// Fills (used / capacity) between which nobody has to give or take. A plain value.
struct Levels {
  double mean = 0;   // all would be here if chunks were sand
  double high = 0;   // who is above gives what is above
  double low = 0;    // who is below takes up to here
  double bytes = 0;  // what moves: the least that brings all within the band around the mean, `incoming` included
};

// `incoming`: bytes that come from elsewhere (servers that are being emptied) and have to be taken, too.
Levels FindLevels(const std::vector<Vessel>& vessels, double incoming, double band);

}  // namespace shoal
