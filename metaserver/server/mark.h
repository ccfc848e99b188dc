// The mark file: a file outside a metaserver's data directory that says which cluster it serves, so that the metaserver
// still knows this when the data disk is missing (docs/internals/formats.md). Any thread; the calls block.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "metaserver/db/options.h"

namespace shoal::meta {

// The contents of the mark file, which records outside the data directory which cluster a metaserver serves.
struct Mark {
  std::string cluster;  // the cluster's UUID; empty if the mark file is damaged
  uint32_t incarnation = 0;
  bool confirmed = false;            // false: the file system may have been created by accident
  std::vector<std::string> members;  // the addresses of all metaservers; empty without standbys
  std::vector<uint64_t> keys;        // ids of the cluster keys, from KeyIds
  // A transaction that the metadata had reached when this was saved. 0: unknown. UINT64_MAX: the metadata was found to
  // be outdated.
  uint64_t txn = 0;
  bool operator==(const Mark&) const = default;
};

// Returns the default directory for mark files. That is normally the key file's directory, which exists whenever a
// metaserver starts. If it is under /etc or not writable, /var/lib/shoal-marks is preferred. If neither is writable,
// returns ~/.local/state/shoal.
std::string UsualMarkDirectory(const std::string& key_file);

std::string MarkPath(const MetaServerOptions& options);
// Reads the mark file of this data directory. Ignores one made with another key, because a new key means a new cluster.
std::optional<Mark> LoadMark(const MetaServerOptions& options);
// Finds the mark file of any data directory from which a metaserver with this key has served at the same address.
std::optional<Mark> FindMarkOfAddress(const MetaServerOptions& options);
// Writes the mark file durably. Does nothing if no mark directory is set.
Status SaveMark(const MetaServerOptions& options, const Mark& mark);

}  // namespace shoal::meta
