// What the client knows of an inode's extended attributes, ACLs and flags from its attributes (Attr::xattrs). Each
// function says so where the metaserver must be asked. Credentials are those that it will go by (Session::Acting).
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/base/attr.h"
#include "common/base/result.h"

namespace shoal::client {

// As pb::XattrList. A plain value.
struct XattrList {
  struct One {
    std::string name;
    std::optional<std::string> value;
  };
  std::vector<One> all;
  bool partial = false;

  const One* Find(std::string_view name) const;
  size_t MemoryBytes() const;
};

// Null: not known.
const XattrList* XattrsOf(const Attr& attr);
// kAccessAcl or kDefaultAcl; empty: the inode has none. Nothing: not known.
std::optional<std::string_view> AclOf(const Attr& attr, std::string_view name);
// It is known that the inode has neither flags (chattr) nor a file capability.
bool IsUnrestricted(const Attr& attr);

// The answers of getxattr(2) and listxattr(2). Nothing: not known.
std::optional<Result<std::string>> CachedXattr(const Attr& attr, const Cred& cred, std::string_view name);
std::optional<std::vector<std::string>> CachedXattrNames(const Attr& attr, const Cred& cred);

// Sets one, or without a value removes it. The inode's list must be known.
void PutXattr(Attr& attr, std::string_view name, std::optional<std::string_view> value);
// The same for an ACL; an empty one is removed.
void PutAcl(Attr& attr, std::string_view name, std::string_view acl);
// Whether the two can't both be true of one inode.
bool XattrsDiffer(const Attr& a, const Attr& b);

}  // namespace shoal::client
