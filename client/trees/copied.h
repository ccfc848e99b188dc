// What a copy takes over from its original, whoever makes it: cp, clone, move, restore or mirror.
#pragma once

#include <sys/stat.h>

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/base/attr.h"
#include "common/base/result.h"

namespace shoal::client {

// Until a copy is whole and gets the original's mode, only who makes it may use it.
inline constexpr uint32_t kUnfinishedFileMode = 0600;
inline constexpr uint32_t kUnfinishedDirectoryMode = 0700;

// Extended attributes: names and values.
using Xattrs = std::vector<std::pair<std::string, std::string>>;

// Of one inode. A plain value.
struct Attributes {
  Attr attr;
  Xattrs xattrs;        // sorted; ACLs are among them
  bool unread = false;  // some values are not known, for lack of permission
};

// How much a copy keeps.
enum class Keep {
  kAll,          // or it fails
  kPermitted,    // as `cp -a`: owner, group and unpinned extended attributes, as far as the caller may set them
  kWithoutOwner  // the same after the file system has refused the owner or group
};

// One call on the copy. A plain value.
struct AttributeStep {
  enum class Kind { kChange, kRemoveXattr, kSetXattr };
  Kind kind = Kind::kChange;
  AttrChange change;
  std::string name, value;
};

// The calls that give `copy` the attributes of `original`, but for the flags of chattr. In their order, no step lets
// anybody in who may use neither. No errors.
std::vector<AttributeStep> StepsToCopy(const Attributes& original, const Attributes& copy, const Cred& caller,
                                       Keep keep, bool with_times = true);

// A default ACL can deny the owner of a new directory the right to fill it. Gives the change that grants it, if needed.
std::optional<AttrChange> ChangeToFill(const Attr& directory);

// What to do when a step has failed.
enum class AfterStep { kFail, kGoOn, kAgainWithoutOwner };
AfterStep AfterFailed(const AttributeStep& step, ErrorCode code, Keep keep);

}  // namespace shoal::client
