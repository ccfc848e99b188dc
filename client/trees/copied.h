// The rules for which attributes a copy gets from its original. Shared by cp, clone, move, restore and mirror.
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

// Modes of a copy until it is complete and gets the original's mode: only its creator may use it.
inline constexpr uint32_t kUnfinishedFileMode = 0600;
inline constexpr uint32_t kUnfinishedDirectoryMode = 0700;

// Extended attributes: names and values.
using Xattrs = std::vector<std::pair<std::string, std::string>>;

// The attributes and extended attributes of one inode.
struct Attributes {
  Attr attr;
  Xattrs xattrs;        // sorted; ACLs are among them
  bool unread = false;  // some values in `xattrs` are empty because the caller may not read them
};

// Which of the original's attributes a copy gets.
enum class Keep {
  kAll,  // all attributes except the flags of chattr; the copy fails if one can't be set
  // As `cp -a`: the owner, group and extended attributes are copied as far as the caller may set them. Settings of S3
  // buckets and volumes (IsPinnedXattr) are left out.
  kPermitted,
  kWithoutOwner  // as kPermitted, without owner and group: used after the file system has refused to set those
};

// One call that changes the attributes of a copy: a setattr, removexattr or setxattr.
struct AttributeStep {
  enum class Kind { kChange, kRemoveXattr, kSetXattr };
  Kind kind = Kind::kChange;
  AttrChange change;
  std::string name, value;
};

// Returns the calls that give `copy` the attributes of `original`, except the flags of chattr. The owner is set before
// the ACLs, and the mode last. So a new copy, which starts private, stays so until it gets the original's permissions.
// If the group changes, it first loses the rights that the original does not give it.
std::vector<AttributeStep> StepsToCopy(const Attributes& original, const Attributes& copy, const Cred& caller,
                                       Keep keep, bool with_times = true);

// Returns the mode change that gives a directory's owner rwx permission, or nullopt if the owner has it. A default ACL
// can deny the owner of a new directory the right to fill it.
std::optional<AttrChange> ChangeToFill(const Attr& directory);

// What to do after setting an attribute of a copy has failed: give up, skip the step, or start again without owner and
// group.
enum class AfterStep { kFail, kGoOn, kAgainWithoutOwner };
AfterStep AfterFailed(const AttributeStep& step, ErrorCode code, Keep keep);

}  // namespace shoal::client
