#include "client/trees/copied.h"

#include <algorithm>

#include "common/cluster/acl.h"
#include "common/cluster/file_flags.h"
#include "common/cluster/service_records.h"

namespace shoal::client {
namespace {

bool IsAcl(std::string_view name) { return name.starts_with("system.posix_acl_"); }
bool IsOwnersXattr(std::string_view name) { return name.starts_with("user.") || IsAcl(name); }

// Returns the steps that give `copy` the extended attributes of `original`. `chowned`: a chown comes before these
// steps, and removes the copy's security.capability.
std::vector<AttributeStep> XattrSteps(const Attributes& original, const Attributes& copy, const Cred& caller, Keep keep,
                                      bool chowned) {
  using enum AttributeStep::Kind;
  const auto is_dropped = [&](std::string_view name) {
    return chowned && name == "security.capability" && !S_ISDIR(copy.attr.mode);
  };
  std::vector<AttributeStep> steps;
  for (const auto& [name, value] : copy.xattrs) {
    const bool wanted = std::ranges::binary_search(original.xattrs, name, {}, &Xattrs::value_type::first);
    // Except with kAll, remove only user.* attributes and ACLs, so that a security label that the system gave to the
    // new file stays.
    const bool may_go = keep == Keep::kAll ? name != kFlagsXattr : IsOwnersXattr(name);
    if (!wanted && may_go && !is_dropped(name)) steps.push_back({kRemoveXattr, {}, name, {}});
  }
  // Set the attributes in reverse name order, so that user.* comes before the ACLs: an ACL may take away the write
  // permission that setting user.* needs.
  for (auto one = original.xattrs.rbegin(); one != original.xattrs.rend(); ++one) {
    const bool may = keep == Keep::kAll || caller.uid == 0 || IsOwnersXattr(one->first);
    const bool has = !copy.unread && !is_dropped(one->first) && std::ranges::binary_search(copy.xattrs, *one);
    if (may && !has && one->first != kFlagsXattr) steps.push_back({kSetXattr, {}, one->first, one->second});
  }
  if (keep != Keep::kAll) std::erase_if(steps, [](const AttributeStep& step) { return IsPinnedXattr(step.name); });
  return steps;
}

}  // namespace

std::vector<AttributeStep> StepsToCopy(const Attributes& original, const Attributes& copy, const Cred& caller,
                                       Keep keep, bool with_times) {
  const Attr &from = original.attr, &to = copy.attr;
  const bool tries = keep == Keep::kPermitted;
  const bool keeps_user = keep == Keep::kAll || (tries && caller.uid == 0) || from.uid == to.uid;
  const bool keeps_group = keep == Keep::kAll || (tries && IsMember(caller, from.gid)) || from.gid == to.gid;
  AttrChange change;
  if (keeps_user && from.uid != to.uid) change.uid = from.uid;
  if (keeps_group && from.gid != to.gid) change.gid = from.gid;
  std::vector<AttributeStep> steps = XattrSteps(original, copy, caller, keep, change.uid || change.gid);
  if (!steps.empty()) {  // set the owner before the extended attributes, as the ACL is meant for the new owner
    // The final mode is set last, so until then the new group must not get the rights that the old group had.
    const uint32_t revoked = change.gid && !S_ISLNK(from.mode) ? to.mode & ~from.mode & S_IRWXG : 0;
    const uint32_t needed = caller.uid != 0 ? S_IWUSR & ~to.mode : 0;
    if (revoked || needed) change.mode = (to.mode & 01777 & ~revoked) | needed;
    if (change.uid || change.gid || change.mode) steps.insert(steps.begin(), {.change = std::exchange(change, {})});
  }
  // If the copy has another owner or group, the set-ID bits would grant somebody else's rights, so clear them.
  const uint32_t lost = keeps_user && keeps_group ? 0 : S_ISUID | S_ISGID;
  if (!S_ISLNK(from.mode)) change.mode = from.mode & 07777 & ~lost;
  if (with_times) {
    change.atime_ns = from.atime_ns;
    change.mtime_ns = from.mtime_ns;
  }
  steps.push_back({.change = change});
  return steps;
}

std::optional<AttrChange> ChangeToFill(const Attr& directory) {
  if ((directory.mode & S_IRWXU) == S_IRWXU) return std::nullopt;
  AttrChange change;
  change.mode = (directory.mode & 07777) | S_IRWXU;
  return change;
}

AfterStep AfterFailed(const AttributeStep& step, ErrorCode code, Keep keep) {
  if (keep == Keep::kAll) return AfterStep::kFail;
  // kInvalidArgument is a refusal too: the user namespace has no such user, or the system knows no such security label.
  const bool refused = code == ErrorCode::kNotPermitted || code == ErrorCode::kInvalidArgument;
  if (step.kind == AttributeStep::Kind::kChange)
    return refused && (step.change.uid || step.change.gid) ? AfterStep::kAgainWithoutOwner : AfterStep::kFail;
  const bool privileged = !IsOwnersXattr(step.name) && (refused || code == ErrorCode::kAccessDenied);
  // Without its access ACL, a file's mode may let others in. So failing to set that ACL is an error even where ACLs are
  // not supported.
  const bool protects = step.kind == AttributeStep::Kind::kSetXattr && step.name == kAccessAcl;
  return privileged || (code == ErrorCode::kNotSupported && !protects) ? AfterStep::kGoOn : AfterStep::kFail;
}

}  // namespace shoal::client
