#include "client/trees/attributes.h"

#include <algorithm>

#include "common/cluster/file_flags.h"

namespace shoal::api_internal {
namespace {

Task<Status> TakeAttributeStep(Shared& shared, InodeId copy, const client::AttributeStep& step) {
  using enum client::AttributeStep::Kind;
  if (step.kind == kRemoveXattr) co_return co_await shared.engine->RemoveXattr(shared.cred, copy, step.name);
  if (step.kind == kSetXattr) co_return co_await shared.engine->SetXattr(shared.cred, copy, step.name, step.value, 0);
  CO_TRY(co_await shared.engine->SetAttr(shared.cred, copy, step.change));
  co_return Status{};
}

}  // namespace

Task<Result<client::Xattrs>> AllXattrs(Shared& shared, const client::Attr& of, bool* unread) {
  client::Xattrs all;
  if (of.no_xattrs) co_return all;
  CO_TRY_ASSIGN(std::vector<std::string> names, co_await shared.engine->ListAllXattrs(shared.cred, of.inode));
  names.emplace_back(kFlagsXattr);
  std::ranges::sort(names);
  for (const std::string& name : names) {
    Result<std::string> value = co_await shared.engine->GetXattr(shared.cred, of.inode, name);
    if (!value && value.error().code == ErrorCode::kNoData) continue;
    if (!value && value.error().code == ErrorCode::kAccessDenied && unread) {
      *unread = true;
      value = std::string();
    }
    if (!value) co_return Fail(std::move(value).error());
    if (name != kFlagsXattr || *value != FlagsValue(0)) all.emplace_back(name, std::move(*value));
  }
  co_return all;
}

Task<Result<client::Attributes>> AttributesOfCopy(Shared& shared, InodeId copy) {
  client::Attributes now;
  CO_TRY_ASSIGN(now.attr, co_await shared.engine->GetAttr(shared.cred, copy));
  CO_TRY_ASSIGN(now.xattrs, co_await AllXattrs(shared, now.attr, &now.unread));
  co_return now;
}

Task<Result<client::Attr>> MakeFillable(Shared& shared, client::Attr directory) {
  const std::optional<client::AttrChange> change = ChangeToFill(directory);
  if (!change) co_return directory;
  co_return co_await shared.engine->SetAttr(shared.cred, directory.inode, *change);
}

Task<Status> CopyAttributes(Shared& shared, const client::Attributes& original, const client::Attributes& copy,
                            client::Keep keep, bool with_times) {
  const std::vector<client::AttributeStep> steps = StepsToCopy(original, copy, shared.cred, keep, with_times);
  for (const client::AttributeStep& step : steps) {
    Status done = co_await TakeAttributeStep(shared, copy.attr.inode, step);
    const client::AfterStep next = done ? client::AfterStep::kGoOn : AfterFailed(step, done.error().code, keep);
    if (next == client::AfterStep::kFail) co_return done;
    if (next == client::AfterStep::kAgainWithoutOwner)
      co_return co_await CopyAttributes(shared, original, copy, client::Keep::kWithoutOwner, with_times);
  }
  co_return Status{};
}

}  // namespace shoal::api_internal
