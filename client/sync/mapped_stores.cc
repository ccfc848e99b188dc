#include "client/sync/mapped_stores.h"

#include <cstring>

#include "common/base/log.h"

namespace shoal::client {
namespace {

// Each run of changed bytes in an mmap page becomes a separate write, within the limits below. Beyond them, a page's
// runs are merged into one write. A page with an array of numbers may have a thousand runs.
constexpr size_t kFewRuns = 16;  // a page with at most this many runs of changed bytes gets one write per run
// Pages with more than kFewRuns runs of changed bytes share a budget of this many writes, one per run. Once it is
// exceeded, each such page gets a single write.
constexpr size_t kMoreRuns = 1 << 16;

// Returns the [begin, end) offsets of each run of bytes in which two blocks of equal length differ.
std::vector<std::pair<size_t, size_t>> RunsThatDiffer(std::string_view one, std::string_view other) {
  std::vector<std::pair<size_t, size_t>> runs;
  for (size_t at = 0; at < one.size(); ++at) {
    if (one[at] == other[at]) continue;
    if (runs.empty() || runs.back().second != at) runs.emplace_back(at, at);
    runs.back().second = at + 1;
  }
  return runs;
}

}  // namespace

Task<void> MappedStores::Release(StatePtr state) {
  co_await AwaitTruncation(state);
  state->lease.EndHolding();
  if (state->held.empty()) co_return;
  if (const Status merged = co_await Merge(state); !merged) {
    core_.write_errors.Add();
    LogError("{}: what was stored into a mapping is lost: {}", core_.leases.NameOf(state->inode),
             ToString(merged.error()));
    state->errors.Add(merged.error());
  }
  state->held.Clear();
  state->progress.WakeAll();
  if (state->lease.KeepsExpecting()) co_await writer_.Drain(state);
  state->lease.KeepExpecting(false);
  writer_.Rest(state);
}

void MappedStores::Cut(InodeState& state, uint64_t size) const {
  const HeldPages::Pieces& pieces = state.held.pieces();
  if (pieces.empty() || pieces.rbegin()->first + pieces.rbegin()->second.size() <= size) return;
  HeldPages kept;
  for (const auto& [at, piece] : pieces) {
    if (at < size)
      kept.Add(core_.journal, state.inode, at, piece.Slice(0, std::min<uint64_t>(piece.size(), size - at)));
  }
  state.held.Clear();  // only now, so that the crash journal has the kept bytes throughout
  state.held = std::move(kept);
}

// Waits, for a limited time, for a truncation that has overtaken the held pages (Writer::BeginTruncation).
Task<void> MappedStores::AwaitTruncation(StatePtr state) {
  if (!state->writes_blocked || state->held.empty()) co_return;
  core_.tasks.Spawn(core_.DelayRecall(state->inode));
  bool late = false;
  const auto timer = core_.loop.RunAfter(kAwaitsTruncation, [&late, &state] {
    late = true;
    state->progress.WakeAll();
  });
  while (state->writes_blocked && !late) co_await state->progress.Wait();
}

std::vector<StatePtr> MappedStores::UnstoredCompanions(const InodeState& state) const {
  std::vector<StatePtr> found;
  if (!state.lock_users.HasCompanions() || core_.IsSoleUser(state)) return found;
  for (const StatePtr& other : core_.to_write) {
    if (other.get() != &state && other->HasUnstored() && other->lock_users.SharesProcessWith(state.lock_users))
      found.push_back(other);
  }
  return found;
}

Task<void> MappedStores::FlushCompanions(StatePtr state) {
  for (const StatePtr& other : UnstoredCompanions(*state)) {
    // Skip a file whose writes are being kept back. Its own lease recall may be waiting for this file, so flushing it
    // could deadlock.
    if (!other->HoldsBack()) co_await writer_.Drain(other);
  }
}

Task<Status> MappedStores::Merge(StatePtr state) {
  if (state->writes_blocked)
    co_return Fail(ErrorCode::kStale, "a truncation of the file is waiting for another client");
  std::vector<Block> blocks;
  blocks.reserve(state->held.pieces().size());
  std::vector<Block*> all, scattered;
  for (const auto& [offset, page] : state->held.pieces()) all.push_back(&blocks.emplace_back(Block{offset, page}));
  CO_TRY(co_await Fetch(state, std::move(all), &Block::before));
  std::erase_if(blocks, [](const Block& block) { return block.page.view() == block.before.view(); });
  if (blocks.empty()) co_return Status{};

  const uint64_t errors = state->errors.count();
  state->uncommitted.Write(core_.session.Clock());
  state->uncommitted.Apply(Core::Now());
  while (!co_await writer_.Commit(state)) continue;
  CO_TRY(state->errors.Since(errors));
  state->locations.Clear();

  size_t more = 0;
  for (Block& block : blocks) {
    const size_t runs = RunsThatDiffer(block.page.view(), block.before.view()).size();
    if (runs > kFewRuns && (more += runs) > kMoreRuns) scattered.push_back(&block);
  }
  // A block with too many runs of changed bytes is written as one range, including the unchanged bytes between them. A
  // restarted metaserver might let another client write those bytes first. So act as if the lease were lost, which
  // makes the metaserver refuse the write if the file has changed.
  if (!scattered.empty()) {
    state->lease.Lose(state->attr, true, false);
    state->lease.KeepExpecting(true);
  }
  CO_TRY(co_await Fetch(state, std::move(scattered), &Block::now));
  for (Block& block : blocks) Write(state, block);
  co_return Status{};
}

Task<Status> MappedStores::Fetch(StatePtr state, std::vector<Block*> blocks, Buffer Block::*into) {
  for (size_t first = 0, behind = 0; first < blocks.size(); first = behind) {
    const uint64_t begin = blocks[first]->offset;
    while (behind < blocks.size() && blocks[behind]->offset < begin + kMaxIo) ++behind;
    const size_t length = blocks[behind - 1]->offset + blocks[behind - 1]->page.size() - begin;
    Result<Payload> read = co_await reader_.Read(state, begin, length);
    while (!read && IsOutage(read.error()) && !core_.stopping) {
      state->overdue = read.error();
      co_await core_.loop.Sleep(SendFailures::kLongestPause);
      read = co_await reader_.Read(state, begin, length);
    }
    state->overdue.reset();
    if (!read) co_return Fail(std::move(read).error());
    const Buffer all = Flatten(*read);
    for (size_t i = first; i < behind; ++i) {
      Block& block = *blocks[i];
      std::string bytes(all.view().substr(std::min<size_t>(block.offset - begin, all.size()), block.page.size()));
      bytes.resize(block.page.size());
      block.*into = Buffer::CopyOf(bytes);
    }
  }
  co_return Status{};
}

void MappedStores::Write(const StatePtr& state, Block& block) {
  std::vector<std::pair<size_t, size_t>> runs = RunsThatDiffer(block.page.view(), block.before.view());
  if (!block.now.empty()) {
    for (const auto& [begin, end] : runs)
      std::memcpy(block.now.mutable_data() + begin, block.page.data() + begin, end - begin);
    block.page = block.now;
    runs = {{runs.front().first, runs.back().second}};
  }
  // A write from an mmap must not extend the file.
  const size_t room = state->size() - std::min(state->size(), block.offset);
  for (const auto& [begin, end] : runs) {
    if (begin < room) writer_.Add(state, block.offset + begin, block.page.Slice(begin, std::min(end, room) - begin));
  }
}

}  // namespace shoal::client
