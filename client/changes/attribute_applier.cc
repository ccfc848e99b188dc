#include "client/changes/attribute_applier.h"

#include <algorithm>

#include "client/trees/attributes.h"
#include "common/cluster/file_flags.h"
#include "common/cluster/service_records.h"

namespace shoal::api_internal {

Task<Status> AttributeApplier::Set(const client::Attr& original, InodeId live, bool with_times) {
  client::Attributes wanted{.attr = original};
  CO_TRY_ASSIGN(wanted.xattrs, co_await originals_.XattrsOf(original));
  CO_TRY_ASSIGN(client::Attributes now, co_await AttributesOfCopy(shared_, live));
  const auto is_pinned = [](const auto& xattr) { return IsPinnedXattr(xattr.first); };
  if (options_.keeps_pinned && std::erase_if(now.xattrs, is_pinned) > 0) std::erase_if(wanted.xattrs, is_pinned);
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
