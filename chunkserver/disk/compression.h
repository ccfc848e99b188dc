// Whether btrfs compresses a data directory. It never compresses what is written with O_DIRECT.
#pragma once

#include <optional>
#include <string>

namespace shoal {

// Whether large reads and writes of the prepared data directory are to go through the page cache: as the setting
// `buffered_io` says, and without one if they would otherwise miss compression. Where compression is asked for, the
// log says what comes of it.
bool ChooseBufferedIo(const std::string& directory, std::optional<bool> buffered_io);

}  // namespace shoal
