#include "metaserver/survey/chunk_users.h"

#include <fmt/format.h>

#include "common/base/test_cap.h"
#include "metaserver/db/scans.h"
#include "metaserver/db/store.h"
#include "metaserver/namespace/viewers.h"

namespace shoal::meta {
namespace {

const size_t kUsersAtOnce = TestCap<size_t>(256);

}  // namespace

std::string ChunkUser::Label() const {
  return fmt::format("(inode {:#x} in {})", inode, keeper == Keeper::kTrash ? "the trash" : "a snapshot");
}

std::optional<ChunkUser> NamedUser(InodeId file, const pb::InodeRecord& inode) {
  if (inode.nlink() == 0 && inode.trash().names() == 0) return std::nullopt;
  return ChunkUser{inode.nlink() > 0 ? ChunkUser::Keeper::kName : ChunkUser::Keeper::kTrash, file.value};
}

Status AddUserOfExtent(View& view, InodeId file, uint64_t index, std::vector<ChunkUser>* users) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(file));
  if (const std::optional<ChunkUser> user = inode ? NamedUser(file, *inode) : std::nullopt) {
    users->push_back(*user);
    return {};
  }
  if (view.areas().snapshots().empty()) return {};
  TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(file, index));
  if (!extent) return {};
  TRY_ASSIGN(const bool kept, IsKeptBySnapshot(view, file, *extent));
  if (kept) users->push_back({ChunkUser::Keeper::kSnapshot, file.value});
  return {};
}

Task<Result<std::vector<ChunkUser>>> UsersOfShared(Driver& driver, Store& store, ChunkId chunk, size_t enough) {
  std::vector<ChunkUser> users;
  Pages pages(store, Key(KeyKind::kBackref, chunk.value), kUsersAtOnce);
  for (uint64_t live = 0; pages.more() && users.size() < enough;) {
    CO_TRY_ASSIGN(const Pages::Records page, co_await pages.Next());
    live += page.size();
    const size_t before = users.size();
    auto add = [&](View& view) -> Status {
      users.resize(before);
      for (const ScannedRecord& back : page) view.Want<pb::InodeRecord>(InodeKey(InodeId(back.key.number(1))));
      for (const ScannedRecord& back : page) {
        TRY(AddUserOfExtent(view, InodeId(back.key.number(1)), back.key.number(2), &users));
      }
      TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
      if (!pages.more() && record && record->references() > live)
        users.push_back({ChunkUser::Keeper::kSnapshot, record->inode()});
      return {};
    };
    CO_TRY(co_await driver.Inspect(add));
  }
  co_return users;
}

}  // namespace shoal::meta
