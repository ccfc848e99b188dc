// The mark of a metaserver: a file outside its data directory that says which cluster it serves, so that it still knows
// when that directory's disk is not there (docs/internals/formats.md). Any thread; the calls block.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "metaserver/db/options.h"

namespace shoal::meta {

// A plain value.
struct Mark {
  std::string cluster;  // empty: the file is damaged
  uint32_t incarnation = 0;
  bool confirmed = false;            // false: it may be a file system that was made by accident
  std::vector<std::string> members;  // addresses; none without standbys
  std::vector<uint64_t> keys;        // KeyIds
  uint64_t txn = 0;                  // the metadata had come at least so far when the rest was noted; 0: not known
  bool operator==(const Mark&) const = default;
};

// Beside the key file, as that is there whenever a metaserver starts. A service can't write to /etc: the package has a
// directory for it. Failing both, it is the user's ~/.local/state/shoal.
std::string UsualMarkDirectory(const std::string& key_file);

std::string MarkPath(const MetaServerOptions& options);
// That of this data directory. One that was made with another key counts for nothing: a new key is a new cluster.
std::optional<Mark> LoadMark(const MetaServerOptions& options);
// That of another data directory, from which a metaserver with this key has served at the same address.
std::optional<Mark> FindMarkOfAddress(const MetaServerOptions& options);
// Durable when it returns.
Status SaveMark(const MetaServerOptions& options, const Mark& mark);

}  // namespace shoal::meta
