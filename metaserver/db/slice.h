// Conversions between Shoal's keys and values and leveldb::Slice.
#pragma once

#include <leveldb/slice.h>

#include <string_view>

#include "metaserver/db/keys.h"

namespace shoal::meta {

// Conversions to and from leveldb::Slice. Neither copies: the result points into the argument's bytes.
inline leveldb::Slice SliceOf(const Key& key) { return {key.view().data(), key.view().size()}; }
inline std::string_view ViewOf(const leveldb::Slice& slice) { return {slice.data(), slice.size()}; }

}  // namespace shoal::meta
