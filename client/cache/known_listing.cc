#include "client/cache/known_listing.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>

#include "common/cluster/name_hash.h"

namespace shoal::client {
namespace {

// Directories with more names are not listed from the cache, because building each page hashes all names.
constexpr size_t kMaxSorted = 16'384;

struct HashedName {
  uint64_t cookie;
  const std::string* name;
  InodeId inode;
};

// Returns the directory's cache entry if it can be listed from the cache. Returns null if some names are unknown, there
// are too many, or the caller may lack permission.
const LeaseBook::Held* FindListable(Core& core, const Cred& cred, InodeId id) {
  const Attr* attr = core.leases.Find(id);
  if (!attr || attr->nlink == 0 || !MayAccess(*attr, core.session.Acting(cred), R_OK | X_OK)) return nullptr;
  const LeaseBook::Held& held = core.leases.held().at(id);
  return held.complete && held.parent && held.names.size() <= kMaxSorted ? &held : nullptr;
}

}  // namespace

std::optional<DirPage> ListKnown(Core& core, const Cred& cred, const pb::ReadDirRequest& request) {
  const std::optional<uint64_t> seed = core.session.name_seed();
  // Don't use the cache after a long silence from the metaserver, as after a suspend: the leases may have expired.
  if (!seed || core.session.Silent()) return std::nullopt;
  const LeaseBook::Held* directory = FindListable(core, cred, InodeId(request.inode()));
  if (!directory) return std::nullopt;

  std::vector<HashedName> names;
  for (const auto& [name, inode] : directory->names) {
    const uint64_t cookie = FirstCookieOf(name, *seed);
    if (cookie >= (request.cookie() & ~uint64_t{0xff})) names.push_back({cookie, &name, inode});
  }
  const size_t most = std::max(request.max_entries(), 1u);
  // Sort two extra entries: the last one of the previous page, and the first one of the next.
  const auto sorted = names.begin() + static_cast<ptrdiff_t>(std::min(names.size(), most + 2));
  std::ranges::partial_sort(names, sorted, {}, &HashedName::cookie);
  // Give up if names have the same hash: only the metaserver knows their order.
  if (request.cookie() & 0xff || std::ranges::adjacent_find(names.begin(), sorted, {}, &HashedName::cookie) != sorted)
    return std::nullopt;

  DirPage page{.end = true, .parent = directory->parent};
  page.entries.reserve(std::min(names.size(), most));
  for (const HashedName& one : names) {
    if (one.cookie == request.cookie()) continue;
    if (page.entries.size() == most) {
      page.end = false;
      break;
    }
    const Attr* known = core.leases.Find(one.inode);  // also null if the name's inode is not known for sure
    if (!known) return std::nullopt;
    page.entries.push_back({*one.name, one.cookie, one.inode, known->mode & S_IFMT, {}});
    if (!request.with_attr()) continue;
    const StatePtr state = core.Find(one.inode);
    page.entries.back().attr = state ? WithLocal(*state, *known) : *known;
  }
  return page;
}

}  // namespace shoal::client
