// Tests DecideRetention, which decides whether to delete a replica that was removed from its chunk, on all combinations
// of its flags with small replica counts.
#include "metaserver/chunks/retention.h"

#include <gtest/gtest.h>

#include <array>

namespace shoal::meta {
namespace {

// Calls DecideRetention for `f`. Returns the text of the first rule that its decision breaks, or null.
const char* WrongRetention(const RetentionFacts& f) {
  const Retention decided = DecideRetention(f);
  if (f.newer && decided == Retention::kDelete) return "writes that a restore has missed are kept";
  if (f.newer) return (decided == Retention::kRecall) == (f.current && f.unexamined) ? nullptr : "and are tried once";
  const bool safe = f.whole >= f.wanted && !f.lost_blocks;
  if (safe) return decided == Retention::kDelete ? nullptr : "a chunk that is safe keeps nothing else";
  if (f.current && !f.in_reach && decided != Retention::kRecall) return "the last right copy is used";
  if (f.lost_blocks && f.unexamined && decided != Retention::kRecall) return "a piece is asked for lost blocks";
  if (decided == Retention::kRecall) {
    if (!f.current && !f.lost_blocks) return "an outdated piece is good only for lost blocks";
    return f.unexamined || !f.in_reach ? nullptr : "a readable chunk tries a piece once";
  }
  if (decided == Retention::kKeep) {
    const bool blocks_repair = f.missing && f.needs_room && f.whole >= f.needed && !f.lost_blocks;
    return blocks_repair ? "a full server makes room for the repair" : nullptr;
  }
  if (f.whole < f.needed || f.lost_blocks) return "nothing goes while a block may depend on it";
  if (f.current && !f.replaced && !f.missing) return "a right copy stays while others are only down";
  if (!f.replaced && !f.needs_room) return "with too few others, a piece goes only for its replacement";
  return f.current && f.unexamined && f.missing && !f.replaced ? "a right copy is not deleted to be made anew"
                                                               : nullptr;
}

TEST(Retention, EverySmallCase) {
  constexpr std::array kFlags{&RetentionFacts::in_reach,   &RetentionFacts::missing,    &RetentionFacts::lost_blocks,
                              &RetentionFacts::current,    &RetentionFacts::unexamined, &RetentionFacts::replaced,
                              &RetentionFacts::needs_room, &RetentionFacts::newer};
  for (const auto& [wanted, needed] : {std::pair(1u, 1u), {2u, 1u}, {3u, 1u}, {3u, 2u}, {6u, 4u}}) {
    for (uint32_t whole = 0; whole <= wanted + 1; ++whole) {
      for (unsigned bits = 0; bits < 1u << kFlags.size(); ++bits) {
        RetentionFacts facts{.wanted = wanted, .needed = needed, .whole = whole};
        for (size_t i = 0; i < kFlags.size(); ++i) facts.*kFlags[i] = (bits >> i & 1) != 0;
        ASSERT_STREQ(WrongRetention(facts), nullptr) << whole << " of " << wanted << ", flags " << bits;
      }
    }
  }
}

}  // namespace
}  // namespace shoal::meta
