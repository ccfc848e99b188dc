#include "client/api/acl.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <tuple>
#include <vector>

#include "client/api/shared.h"

namespace shoal {
namespace api_internal {
namespace {

// The tags of linux/posix_acl.h, which are in the order that the kernel wants. `named`: the entry has an id.
struct Tag {
  uint16_t tag;
  std::string_view name;
  bool named;
};
constexpr Tag kTags[] = {{0x01, "user", false}, {0x02, "user", true},  {0x04, "group", false},
                         {0x08, "group", true}, {0x10, "mask", false}, {0x20, "other", false}};

std::string LineOf(const Tag& tag, uint32_t id, uint32_t permissions) {
  const char bits[] = {permissions & 4 ? 'r' : '-', permissions & 2 ? 'w' : '-', permissions & 1 ? 'x' : '-'};
  return fmt::format("{}:{}:{}\n", tag.name, tag.named ? std::to_string(id) : "", std::string_view(bits, 3));
}

std::string_view Trimmed(std::string_view text) {
  while (!text.empty() && (text.front() == ' ' || text.front() == '\t')) text.remove_prefix(1);
  while (!text.empty() && (text.back() == ' ' || text.back() == '\t')) text.remove_suffix(1);
  return text;
}

Result<AclEntry> ParseEntry(std::string_view text) {
  const auto wrong = [&] {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("'{}' is no entry of an ACL: write user:ID:rwx, group:ID:rwx, or without an ID user::rwx, "
                            "group::rwx, mask::rwx, other::rwx",
                            text));
  };
  const size_t first = text.find(':'), second = text.find(':', first + 1);
  if (first == std::string_view::npos || second == std::string_view::npos) return wrong();
  const std::string_view name = text.substr(0, first), id = text.substr(first + 1, second - first - 1);
  const auto tag = std::ranges::find_if(kTags, [&](const Tag& t) { return t.name == name && t.named == !id.empty(); });
  if (tag == std::end(kTags)) return wrong();
  AclEntry entry{tag->tag, 0, AclEntry::kNoId};
  if (tag->named) {
    const auto [end, error] = std::from_chars(id.data(), id.data() + id.size(), entry.id);
    if (error != std::errc() || end != id.data() + id.size()) return wrong();
  }
  for (const char c : text.substr(second + 1)) {
    if (c != 'r' && c != 'w' && c != 'x' && c != '-') return wrong();
    entry.permissions |= c == 'r' ? 4 : c == 'w' ? 2 : c == 'x' ? 1 : 0;
  }
  return entry;
}

}  // namespace

Result<std::string> AclToText(std::string_view value) {
  const std::vector<AclEntry> entries = ParseAcl(value);
  if (entries.empty() || AclValue(entries) != value)
    return Fail(ErrorCode::kNotSupported, "the ACL has a format that this library does not know");
  std::string text;
  for (const AclEntry& entry : entries) {
    const auto tag = std::ranges::find(kTags, entry.tag, &Tag::tag);
    if (tag == std::end(kTags)) return Fail(ErrorCode::kNotSupported, "the ACL has an entry of an unknown kind");
    text += LineOf(*tag, entry.id, entry.permissions);
  }
  return text;
}

std::string ModeToAclText(uint32_t mode) {
  return LineOf(kTags[0], 0, mode >> 6) + LineOf(kTags[2], 0, mode >> 3) + LineOf(kTags[5], 0, mode);
}

Result<std::string> AclFromText(std::string_view text) {
  std::vector<AclEntry> entries;
  while (!text.empty()) {
    const size_t end = std::min(text.find_first_of(",\n"), text.size());
    const std::string_view one = Trimmed(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
    if (one.empty()) continue;
    TRY_ASSIGN(const AclEntry entry, ParseEntry(one));
    entries.push_back(entry);
  }
  std::ranges::sort(entries, {}, [](const AclEntry& e) { return std::tuple(e.tag, e.id); });
  return AclValue(entries);
}

}  // namespace api_internal

using api_internal::Shared;

namespace {

Task<Result<std::string>> AclOf(Shared* shared, std::string path, bool is_default) {
  CO_TRY_ASSIGN(const client::Attr attr, co_await shared->Walk(std::move(path), true));
  Result<std::string> value =
      co_await shared->engine->GetXattr(shared->cred, attr.inode, is_default ? kDefaultAcl : kAccessAcl);
  if (value) co_return api_internal::AclToText(*value);
  if (value.error().code != ErrorCode::kNoData) co_return value;
  if (is_default) co_return std::string();
  co_return api_internal::ModeToAclText(attr.mode);
}

Task<Status> SetAclOf(Shared* shared, std::string path, std::string value, bool is_default) {
  CO_TRY_ASSIGN(const client::Attr attr, co_await shared->Walk(std::move(path), true));
  const std::string_view name = is_default ? kDefaultAcl : kAccessAcl;
  Status done;
  if (value.empty()) {
    done = co_await shared->engine->RemoveXattr(shared->cred, attr.inode, name);
    if (!done && done.error().code == ErrorCode::kNoData) done = {};
  } else {
    done = co_await shared->engine->SetXattr(shared->cred, attr.inode, name, value, 0);
  }
  co_return done;
}

}  // namespace

FsResult<std::string> FileSystem::GetAcl(std::string_view path, bool is_default) {
  return api_internal::ToFsResult(shared_->Run(AclOf(shared_.get(), std::string(path), is_default)));
}

FsStatus FileSystem::SetAcl(std::string_view path, std::string_view text, bool is_default) {
  Result<std::string> value = api_internal::AclFromText(text);
  if (!value) return api_internal::Failed(value);
  return api_internal::ToFsStatus(
      shared_->Run(SetAclOf(shared_.get(), std::string(path), std::move(*value), is_default)));
}

}  // namespace shoal
