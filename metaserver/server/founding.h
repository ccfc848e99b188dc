// DATA/.founding: what an operator has said about a data directory, or that nobody has (docs/internals/formats.md). Any
// thread; the calls block.
#pragma once

#include <string>

#include "common/os/files.h"

namespace shoal::meta {

// A plain value.
struct Founding {
  enum class State {
    kSettled,      // there is no such file
    kInit,         // the next start is to make a new file system
    kAdopt,        // the next start is to serve the one that is there, whatever was served before
    kUnconfirmed,  // nobody has asked for this file system, and nothing was stored in it yet
    kContested,    // and a member of another cluster has come with its key
  };
  State state = State::kSettled;
  std::string cluster;  // of the last two; empty: it is being made
  std::string why;      // of the last: who has come
};

Founding LoadFounding(Files& files, const std::string& data);
// Durable when it returns.
Status SaveFounding(Files& files, const std::string& data, const Founding& founding);

// Whether it was written before the file at `path`.
bool FoundingIsOlderThan(const std::string& data, const std::string& path);

// kNotEmpty if the directory has something that no metaserver has made.
Status ExpectNothingForeign(Files& files, const std::string& data);

inline constexpr const char* kSetAsidePrefix = ".before-";
// Moves all that a metaserver has into a new folder of its directory, which then counts as empty. Returns the folder;
// empty: there was nothing. kBusy: a metaserver runs there; and as ExpectNothingForeign.
Result<std::string> SetAside(Files& files, const std::string& data);

}  // namespace shoal::meta
