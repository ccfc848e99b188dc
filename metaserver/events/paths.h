// Where a directory is.
#pragma once

#include <string>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/base/result.h"

namespace shoal::meta {

class Driver;
class Store;

// The path of a directory from the root, without a "/" in front; "": the root. Looks through the directories above it,
// on the threads that read the store. kNotFound when it was moved or removed meanwhile. Namespace thread.
Task<Result<std::string>> PathOfDirectory(Driver& driver, Store& store, InodeId directory);
// One path of each file from `top`, in their order and with a "/" in front; "": it has none, or none is known. Each of
// their directories is looked through once.
Task<Result<std::vector<std::string>>> PathsOfFiles(Driver& driver, Store& store, std::vector<InodeId> files,
                                                    InodeId top = kRootInode);
// For a message: the printable path from `top`. The inode's number if it has no such path, or without a `top`.
Task<std::string> DescribeFile(Driver& driver, Store& store, InodeId file, InodeId top);

}  // namespace shoal::meta
