#include "metaserver/feed/past_names.h"

#include <algorithm>
#include <ranges>

#include "common/base/test_cap.h"
#include "metaserver/db/scans.h"
#include "metaserver/namespace/dentry.h"
#include "metaserver/namespace/gates.h"
#include "metaserver/namespace/live_rights.h"
#include "metaserver/namespace/parents.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {
namespace {

const size_t kQuestionsInBatch = TestCap<size_t>(64), kMovesInScan = TestCap<size_t>(256);
// Limits on one inode's name changes that are later than the page of feed records being read: at most kLaterMoves are
// kept, and kLaterMovesRead are read. Usually the first change reveals the old name, but it may concern another hard
// link. Beyond these limits, the name may stay unknown.
constexpr size_t kLaterMoves = 2 * size_t{kMostParents}, kLaterMovesRead = 16'384;

bool IsSamePlace(const pb::FeedPlace& a, const pb::FeedPlace& b) {
  return a.directory() == b.directory() && a.name() == b.name();
}

}  // namespace

Task<Status> PastNames::Load(std::span<const NumberedRecord> records) {
  if (records.empty()) co_return Status();
  first_ = records.front().number;
  last_ = records.back().number;
  std::vector<Question> level;
  std::set<InodeId> asked{InodeId()};
  const auto ask = [&](uint64_t directory) {
    if (asked.emplace(directory).second) level.push_back({InodeId(directory)});
  };
  for (const auto& [number, record] : records) {
    if (record.has_place() && record.place().name().empty())
      level.push_back({InodeId(record.inode()), InodeId(record.place().directory()), number});
    ask(record.place().directory());
    ask(record.old_place().directory());
  }
  while (!level.empty()) {
    const std::vector<Question> answered = std::exchange(level, {});
    CO_TRY(co_await Answer(answered));
    for (const Question& question : answered) {
      if (question.number || question.inode == top_) continue;
      const Node& node = nodes_[question.inode];
      if (node.moves.empty() && !node.live.empty()) ask(node.live[0].directory());
      for (const auto& [number, move] : node.moves) {
        ask(move.from().directory());
        if (number > last_) break;
        ask(move.to().directory());
      }
    }
  }
  co_return Status();
}

// Finds the names that `questions` ask for. Reads the current names first and the log of name changes afterwards, so
// that the log includes any rename that happens in between.
Task<Status> PastNames::Answer(std::vector<Question> questions) {
  for (size_t i = 0; i < questions.size(); i += kQuestionsInBatch) {
    const auto some = std::span(questions).subspan(i, std::min(kQuestionsInBatch, questions.size() - i));
    auto look = [&](View& view) { return LookUp(view, some); };
    CO_TRY(co_await ns_.driver.Submit(look));
  }
  std::set<InodeId> inodes;
  for (const Question& question : questions) inodes.insert(question.inode);
  CO_TRY(co_await ReadMoves(std::exchange(inodes, {})));
  std::map<InodeId, std::set<InodeId>> by_directory;
  for (const Question& question : questions) {
    if (IsAnswered(question) || !question.directory) continue;
    by_directory[question.directory].insert(question.inode);
    inodes.insert(question.inode);
  }
  for (const auto& [directory, wanted] : by_directory) {
    CO_TRY(co_await Search(directory, wanted));
  }
  co_return co_await ReadMoves(std::move(inodes));
}

bool PastNames::IsAnswered(const Question& question) const {
  const Node& node = nodes_.at(question.inode);
  if (question.number) return node.cut || PlaceAt(question.inode, question.directory, *question.number);
  return question.inode == top_ || question.inode == kRootInode || !node.moves.empty() || !node.live.empty();
}

// Looks for each inode's current name, reading only the directory entries with the name hash that `hints_` has for it.
// If the inode is a directory, first sets the question's `directory` to its current parent.
Status PastNames::LookUp(View& view, std::span<Question> questions) {
  for (const Question& question : questions) {
    if (!question.number) view.Want<pb::InodeRecord>(InodeKey(question.inode));
    else view.Want<pb::DentryBucket>(DentryKey(question.directory, hints_.BucketOf(question.inode)));
  }
  for (Question& question : questions) {
    Node& node = nodes_[question.inode];
    if (!question.number) {
      TRY_ASSIGN(const pb::InodeRecord* directory, view.GetInode(question.inode));
      if (!directory || directory->nlink() == 0) continue;
      const Status way = CheckLiveRights(view, caller_, question.inode, 0);
      if (view.abandoned()) return way;
      node.exists = true;
      node.listable = way && CheckAccess(caller_, *directory, kRead | kExecute);
      question.directory = InodeId(directory->parent());
    }
    if (question.number && !preferred_.empty()) {
      TRY_ASSIGN(const Dentry named, FindDentry(view, question.directory, preferred_));
      if (named.inode == question.inode) AddLive(question.inode, question.directory, preferred_);
    }
    const Key key = DentryKey(question.directory, hints_.BucketOf(question.inode));
    TRY_ASSIGN(const pb::DentryBucket* bucket, view.Get<pb::DentryBucket>(key));
    if (!bucket) continue;
    for (const pb::DentryRecord& entry : bucket->entries()) {
      if (entry.inode() == question.inode.value) AddLive(question.inode, question.directory, entry.name());
    }
  }
  return {};
}

void PastNames::AddLive(InodeId inode, InodeId directory, const std::string& name) {
  pb::FeedPlace place;
  place.set_directory(directory.value);
  place.set_name(name);
  std::vector<pb::FeedPlace>& live = nodes_[inode].live;
  const auto is_known = [&](const pb::FeedPlace& one) { return IsSamePlace(one, place); };
  if (live.size() < kLaterMoves && std::ranges::none_of(live, is_known)) live.push_back(std::move(place));
}

// Reads the logged name changes of `inodes`. Their inode numbers are often adjacent, so one range scan serves many.
Task<Status> PastNames::ReadMoves(std::set<InodeId> inodes) {
  for (const InodeId inode : inodes) {
    Node& node = nodes_[inode];
    node = {.live = std::move(node.live), .exists = node.exists, .listable = node.listable};
  }
  Key next = Key(KeyKind::kFeedMove, feed_);
  for (auto wanted = inodes.begin(); wanted != inodes.end();) {
    const ScanRange range(std::max(next, FeedMoveKey(feed_, *wanted, first_)),
                          FeedMoveKey(feed_, *inodes.rbegin(), UINT64_MAX));
    CO_TRY_ASSIGN(const Store::ScanResult page, co_await ns_.store.Scan(range, kMovesInScan));
    for (const ScannedRecord& scanned : page.records) {
      const InodeId inode(scanned.key.number(1));
      if (!inodes.contains(inode) || scanned.key.number(2) < first_) continue;
      CO_TRY_ASSIGN(pb::FeedMove move, ParseScanned<pb::FeedMove>(scanned));
      AddMove(nodes_[inode], scanned.key.number(2), std::move(move));
    }
    if (page.next.empty()) break;
    next = page.next;
    wanted = inodes.lower_bound(InodeId(next.number(1)));
    if (wanted != inodes.end() && nodes_[*wanted].cut) ++wanted;
  }
  co_return Status();
}

// Appends a name change to `node`. If it removes a name that was created after the page's last feed record, the
// creation and the removal are both dropped, since they affect no path in the page. Lock files made with link(2)
// produce many such pairs.
void PastNames::AddMove(Node& node, uint64_t number, pb::FeedMove move) const {
  auto& moves = node.moves;
  if (!node.exists) node.listable = IsOpenTo(caller_, move.from().gates());
  const auto later = std::ranges::upper_bound(moves, last_, {}, [](const auto& one) { return one.first; });
  if (number > last_) node.cut |= ++node.later > kLaterMovesRead || moves.end() - later >= std::ptrdiff_t{kLaterMoves};
  if (node.cut) return;
  const auto came = std::find_if(later, moves.end(), [&](const auto& one) {
    return move.has_from() && !one.second.has_from() && IsSamePlace(one.second.to(), move.from());
  });
  if (came != moves.end()) {
    moves.erase(came);
    move.clear_from();
  }
  if (move.has_from() || move.has_to()) moves.emplace_back(number, std::move(move));
}

// Finds the current names of `inodes` by scanning `directory`. Caches the hash of every name that it passes in
// `hints_`, so that later reads of the feed usually need no scan.
Task<Status> PastNames::Search(InodeId directory, std::set<InodeId> inodes) {
  std::vector<std::pair<InodeId, std::string>> found;
  auto note = [&](InodeId, const pb::DentryRecord& entry) {
    hints_.Note(InodeId(entry.inode()), entry.name());
    if (inodes.contains(InodeId(entry.inode()))) found.emplace_back(entry.inode(), entry.name());
  };
  Pages pages = SearchNames(ns_.store, Key(KeyKind::kDentry, directory.value), note);
  while (pages.more()) {
    CO_TRY(co_await pages.Next());
  }
  for (const auto& [inode, name] : found) AddLive(inode, directory, name);
  co_return Status();
}

const pb::FeedPlace* PastNames::PlaceAt(InodeId inode, InodeId directory, uint64_t number,
                                        std::string_view name) const {
  const auto found = nodes_.find(inode);
  if (found == nodes_.end()) return nullptr;
  const auto& moves = found->second.moves;
  std::vector<const pb::FeedPlace*> later;  // names that the inode gained only after record `number`
  const auto fits = [&](const pb::FeedPlace& place) {
    return (!directory || place.directory() == directory.value) && (name.empty() || place.name() == name) &&
           std::ranges::none_of(later, [&](const pb::FeedPlace* one) { return IsSamePlace(*one, place); });
  };
  const auto after = std::ranges::upper_bound(moves, number, {}, [](const auto& one) { return one.first; });
  for (const auto& [at, move] : std::ranges::subrange(after, moves.end())) {
    if (move.has_from() && fits(move.from())) return &move.from();
    std::erase_if(later, [gone = &move.from()](const pb::FeedPlace* one) { return IsSamePlace(*one, *gone); });
    if (move.has_to()) later.push_back(&move.to());
  }
  if (!directory && after != moves.begin()) {
    const pb::FeedMove& last = std::prev(after)->second;
    return last.has_to() ? &last.to() : nullptr;
  }
  if (found->second.cut) return nullptr;
  const auto live = std::ranges::find_if(found->second.live, fits);
  return live == found->second.live.end() ? nullptr : &*live;
}

PastNames::Path PastNames::PathOf(const NumberedRecord& numbered, const pb::FeedPlace& place) const {
  Path path{.visible = IsOpenTo(caller_, place.gates())};
  const pb::FeedPlace* at = &place;
  if (place.name().empty()) {
    const InodeId inode(numbered.record.inode()), directory(place.directory());
    at = PlaceAt(inode, directory, numbered.number, preferred_);
    if (!at) at = PlaceAt(inode, directory, numbered.number);
  }
  std::vector<const std::string*> names;
  for (; at && names.size() <= nodes_.size(); at = PlaceAt(InodeId(at->directory()), {}, numbered.number)) {
    names.push_back(&at->name());
    const auto directory = nodes_.find(InodeId(at->directory()));
    path.visible &= directory == nodes_.end() || directory->second.listable;
    if (at->directory() != top_.value) continue;
    path.text.emplace();
    for (const std::string* name : names | std::views::reverse) path.text->append(*name).push_back('/');
    path.text->pop_back();
    break;
  }
  return path;
}

}  // namespace shoal::meta
