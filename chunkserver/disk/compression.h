// Whether btrfs compresses a data directory. It never compresses what is written with O_DIRECT.
#pragma once

#include <optional>
#include <string>

namespace shoal {

// Returns whether large reads and writes in `directory` should use the page cache instead of O_DIRECT. The setting
// `buffered_io` decides; if it is unset, returns true when btrfs compresses the directory. If compression is
// configured, logs whether it takes effect. Requires that the directory's subdirectories exist.
bool ChooseBufferedIo(const std::string& directory, std::optional<bool> buffered_io);

}  // namespace shoal
