#include "client/changes/replace.h"

#include <algorithm>
#include <cstdio>
#include <unordered_map>

#include "common/base/fault_point.h"

namespace shoal::api_internal {

Task<Status> CheckedRemovals::Run(InodeId file, std::function<Task<Status>()> attempt) {
  if (!file) co_return co_await attempt();
  while (!busy_.insert(file).second) co_await ended_.Wait();
  Status done = co_await attempt();
  for (Duration pause = 1ms; !done && done.error().code == ErrorCode::kStale && pause < 2s; pause *= 2) {
    co_await loop_.Sleep(pause);
    done = co_await attempt();
  }
  busy_.erase(file);
  ended_.WakeAll();
  co_return done;
}

Task<Status> RenameOver(Shared& shared, InodeId directory, const std::string& name, const std::string& new_name,
                        const client::Attr& present) {
  const client::Attr* unchanged = present.inode && !MUTATED("replace:unchanged") ? &present : nullptr;
  const uint32_t flags = present.inode ? 0 : RENAME_NOREPLACE;
  CO_TRY(co_await shared.engine->Rename(shared.cred, directory, name, directory, new_name, flags, unchanged));
  co_return Status{};
}

Task<Result<bool>> FitsInstead(Shared& shared, InodeId directory, uint64_t bytes, const std::vector<InodeId>& old,
                               const std::unordered_set<InodeId>& exempt) {
  struct Freed {
    uint64_t bytes = 0, files = 0;
  };
  // What removing the `old` files would free in each enclosing directory with a quota or similar setting, keyed by that
  // directory's inode number.
  std::unordered_map<uint64_t, Freed> freed;
  std::unordered_map<InodeId, uint32_t> names;
  for (const InodeId inode : old) {
    CO_TRY_ASSIGN(const client::Attr file, co_await shared.engine->GetAttr(shared.cred, inode));
    if (++names[inode] != file.nlink) continue;
    CO_TRY_ASSIGN(const pb::GetAreasResponse over, co_await AreasOver(shared, inode));
    for (const pb::AreaInfo& area : over.areas()) {
      ++freed[area.inode()].files;
      if (S_ISREG(file.mode)) freed[area.inode()].bytes += file.size;
    }
  }
  if (freed.empty() && exempt.empty()) co_return false;
  CO_TRY_ASSIGN(const pb::GetAreasResponse over, co_await AreasOver(shared, directory, true));
  // A replacement that does not increase usage is allowed even above a limit, like an overwrite.
  const auto exceeds = [](uint64_t used, uint64_t more, uint64_t less, uint64_t limit) {
    return more > less && used + (more - less) > limit;
  };
  co_return std::ranges::none_of(over.areas(), [&](const pb::AreaInfo& area) {
    if (exempt.contains(InodeId(area.inode()))) return false;
    const pb::QuotaRecord& quota = area.record().quota();
    const Freed& less = freed[area.inode()];
    return (quota.has_max_bytes() && exceeds(quota.usage().bytes(), bytes, less.bytes, quota.max_bytes())) ||
           (quota.has_max_files() && exceeds(quota.usage().files(), 1, less.files, quota.max_files()));
  });
}

client::Cred WithOverdraft(client::Cred cred) {
  cred.overdraft = true;
  return cred;
}

}  // namespace shoal::api_internal
