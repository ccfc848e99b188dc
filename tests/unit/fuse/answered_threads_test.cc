#include "fuse/kernel/answered_threads.h"

#include <gtest/gtest.h>

#include "tests/unit/fuse/test_ledger.h"

namespace shoal::fuse {
namespace {

TEST(AnsweredThreads, CountAlsoWhereARenameHasTakenTheirName) {
  constexpr InodeId kFrom{10}, kTo{20};
  constexpr uint32_t kThread = 7;
  EventLoop loop("test");
  loop.Start();
  loop.Sync([&] {
    Ledger ledger(NewMemory());
    CachedNames names(ledger);
    ProcessReader reader(loop);
    AnsweredThreads threads(loop, reader, names);
    threads.Add(kThread, kFrom, 1h);
    EXPECT_FALSE(threads.AnyIn(kTo));
    threads.Follow(kFrom, kTo);
    EXPECT_TRUE(threads.AnyIn(kFrom) && threads.AnyIn(kTo));
    const SteadyTime runs = std::chrono::steady_clock::now();
    threads.Heard(kThread);
    EXPECT_FALSE(threads.AnyIn(kTo));
    EXPECT_GE(names.Until(kTo), runs + 1h);
  });
  loop.Stop();
}

}  // namespace
}  // namespace shoal::fuse
