#include "client/base/slow_waits.h"

#include <gtest/gtest.h>

namespace shoal::client {
namespace {

TEST(SlowWaits, NameTheLongestWithinTheCall) {
  SlowWaits waits;
  const SteadyTime call = Now();
  waits.Note(pb::LOOKUP, {}, call - 9s, call - 1s);
  waits.Note(pb::SYNC_CHUNK, "a:1", call, call + 5ms);
  EXPECT_EQ(waits.Since(call), "");
  waits.Note(pb::CREATE, {}, call - 9s, call + 300ms);
  waits.Note(pb::READ_CHUNK, "b:1", call, call + 1200ms);
  waits.Note(pb::READ_CHUNK, "b:1", call + 1s, call + 1300ms);
  EXPECT_EQ(waits.Since(call), "1200 ms for READ_CHUNK at chunkserver b:1, 300 ms for CREATE at the metaserver");
}

}  // namespace
}  // namespace shoal::client
