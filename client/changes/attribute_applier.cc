#include "client/changes/attribute_applier.h"

#include <algorithm>

#include "client/changes/inode_diff.h"
#include "client/trees/attributes.h"
#include "common/cluster/file_flags.h"
#include "common/cluster/service_records.h"

namespace shoal::api_internal {

Task<Status> AttributeApplier::Set(const client::Attr& original, InodeId live, bool with_times, bool made) {
  client::Attributes wanted{.attr = original};
  CO_TRY_ASSIGN(wanted.xattrs, co_await originals_.XattrsOf(original));
  CO_TRY_ASSIGN(const client::Attributes now, co_await AttributesOfCopy(shared_, live));
  // When a directory is reverted, keep its present settings as an S3 bucket or a volume. If the revert itself created
  // the directory, keep them only if a user chose them: an S3 gateway may just have given it default settings.
  const auto is_chosen = [](const auto& xattr) { return IsChosenSetting(xattr.first, xattr.second); };
  if (options_.reverts && S_ISDIR(original.mode) && (!made || std::ranges::any_of(now.xattrs, is_chosen)))
    KeepServiceRecords(now.xattrs, wanted.xattrs);
  CO_TRY(co_await CopyAttributes(shared_, wanted, now, client::Keep::kAll, with_times));
  if (!options_.with_flags) co_return Status{};
  const auto is_flags = [](const auto& xattr) { return xattr.first == kFlagsXattr; };
  if (const auto flags = std::ranges::find_if(wanted.xattrs, is_flags); flags != wanted.xattrs.end()) {
    flags_.emplace_back(live, flags->second);
  } else if (std::ranges::any_of(now.xattrs, is_flags)) {
    CO_TRY(co_await shared_.engine->RemoveXattr(shared_.cred, live, kFlagsXattr));
  }
  co_return Status{};
}

Task<Status> AttributeApplier::SetFlags() {
  const Work to_the_end;
  std::ranges::sort(flags_);
  flags_.erase(std::ranges::unique(flags_).begin(), flags_.end());
  co_return co_await InParallel(shared_, to_the_end, flags_.size(), [&](size_t i) {
    return shared_.engine->SetXattr(shared_.cred, flags_[i].first, kFlagsXattr, flags_[i].second, 0);
  });
}

Task<Status> AttributeApplier::SetMode(InodeId live, uint32_t mode) {
  client::AttrChange change;
  change.mode = mode & 07777;
  CO_TRY(co_await shared_.engine->SetAttr(shared_.cred, live, change));
  co_return Status{};
}

}  // namespace shoal::api_internal
