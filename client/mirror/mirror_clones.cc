#include "client/mirror/mirror_clones.h"

#include <algorithm>

namespace shoal::api_internal::mirror {
namespace {

constexpr uint64_t kSmallestClone = 64 << 10;  // for smaller files, looking for a clone costs more than sending
constexpr uint32_t kChunksLookedAt = 64;

}  // namespace

Task<CloneFamilies::Turn> CloneFamilies::Begin(const Item& original, Baseline own) {
  if (original.size < kSmallestClone) co_return Turn();
  Side& source = round_.source;
  const auto chunks =
      co_await source.Call([&] { return source.engine.GetExtents(source.cred, original.inode, 0, kChunksLookedAt); });
  const InodeId family(chunks ? chunks->clone_origin() : 0);
  if (!family) co_return Turn();
  if (own) {
    const Result<bool> shares = co_await SharesChunks(original.inode, own.original);
    if (shares.value_or(true)) co_return Turn();
  }
  while (!families_.try_emplace(family).second) {
    if (const Baseline baseline = families_[family]) co_return Turn{baseline, {}};
    co_await ended_.Wait();
  }
  const Result<Baseline> copied = co_await FindCopied(family, InodeId(chunks->clone_origin_directory()));
  const Turn leading{{}, family};
  if (!copied || !*copied) co_return leading;
  End(leading, *copied);
  co_return Turn{*copied, {}};
}

void CloneFamilies::End(const Turn& turn, Baseline sent) {
  if (!turn.leads) return;
  if (sent) families_[turn.leads] = sent;
  else families_.erase(turn.leads);
  ended_.WakeAll();
}

Task<Result<bool>> CloneFamilies::SharesChunks(InodeId file, InodeId other) {
  CO_TRY_ASSIGN(const ChunkMap here, co_await MapChunks(round_.source, file));
  CO_TRY_ASSIGN(const ChunkMap there, co_await MapChunks(round_.source, other));
  co_return std::ranges::any_of(here.ids, [&](const auto& one) { return there.At(one.first).first == one.second; });
}

Task<Result<Baseline>> CloneFamilies::FindCopied(InodeId origin, InodeId directory) {
  if (const auto found = comparison_.moved.find(origin); found != comparison_.moved.end()) co_return found->second;
  if (!comparison_.top.base || !directory) co_return Baseline();
  co_await reading_.Acquire();
  const Result<const CopiedDirectory*> read = co_await ReadCopied(directory);
  reading_.Release();
  CO_TRY_ASSIGN(const CopiedDirectory* copied, read);
  const auto found = copied->names.find(origin);
  if (found == copied->names.end()) co_return Baseline();
  CO_TRY_ASSIGN(const Item copy, co_await round_.target.Find(copied->copy, found->second.first));
  co_return copy.IsRegular() ? Baseline{found->second.second, copy.inode} : Baseline();
}

// Lists a source directory as of the last round and finds its copy, with caching. If the last round did not copy the
// directory, the result has no names.
Task<Result<const CloneFamilies::CopiedDirectory*>> CloneFamilies::ReadCopied(InodeId directory) {
  const auto [known, fresh] = directories_.try_emplace(directory);
  CopiedDirectory& copied = known->second;
  if (!fresh) co_return &copied;
  Side& source = round_.source;
  CO_TRY_ASSIGN(const Item then, co_await source.InSnapshot(comparison_.base_snapshot, directory));
  copied.copy = comparison_.top.base_copy.inode;
  if (directory != comparison_.top.base.origin) {
    const std::string up = "..";
    CO_TRY_ASSIGN(const Item parent, co_await source.Find(then.inode, up));
    CO_TRY_ASSIGN(const CopiedDirectory* above, co_await ReadCopied(parent.origin));
    const auto name = above->names.find(directory);
    if (name == above->names.end()) co_return &copied;
    CO_TRY_ASSIGN(const Item copy, co_await round_.target.Find(above->copy, name->second.first));
    copied.copy = copy.inode;
  }
  for (std::optional<uint64_t> cookie = 0; cookie;) {
    CO_TRY_ASSIGN(auto part, co_await source.List(then.inode, cookie));
    for (auto& [name, item] : part) copied.names.try_emplace(item.origin, std::move(name), item.inode);
  }
  co_return &copied;
}

}  // namespace shoal::api_internal::mirror
