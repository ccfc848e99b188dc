// The file DATA/.founding, which records whether an operator has asked to create or adopt the file system in a
// metaserver's data directory (docs/internals/formats.md). Any thread; the calls block.
#pragma once

#include <string>

#include "common/os/files.h"

namespace shoal::meta {

// The contents of the .founding file in a metaserver's data directory.
struct Founding {
  enum class State {
    kSettled,      // the .founding file does not exist
    kInit,         // the next start is to make a new file system
    kAdopt,        // the next start is to serve the file system found here, whatever was served before
    kUnconfirmed,  // the file system was made without an operator's request, and is still empty
    kContested,    // as kUnconfirmed, and a member of another cluster has connected using the same key
  };
  State state = State::kSettled;
  // For kUnconfirmed and kContested: the cluster's UUID. Empty while the file system is being created.
  std::string cluster;
  std::string why;  // for kContested: describes the peer of the other cluster
};

Founding LoadFounding(Files& files, const std::string& data);
// Writes the .founding file in `data` durably, or removes it for kSettled.
Status SaveFounding(Files& files, const std::string& data, const Founding& founding);

// Returns whether the .founding file in `data` was last written before the file at `path`.
bool FoundingIsOlderThan(const std::string& data, const std::string& path);

// Fails with kNotEmpty if `data` contains an entry that does not belong to a metaserver. Ignores lost+found and names
// that begin with a dot.
Status ExpectNothingForeign(Files& files, const std::string& data);

inline constexpr const char* kSetAsidePrefix = ".before-";
// Moves the metaserver's files into a new subfolder of `data`, which then counts as empty. Returns the subfolder, or ""
// if there was nothing to move. Fails with kBusy if a metaserver runs there, and kNotEmpty if `data` has foreign files.
Result<std::string> SetAside(Files& files, const std::string& data);

}  // namespace shoal::meta
