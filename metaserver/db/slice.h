// Keys and values as LevelDB takes and gives them.
#pragma once

#include <leveldb/slice.h>

#include <string_view>

#include "metaserver/db/keys.h"

namespace shoal::meta {

// Both point into what they are made of.
inline leveldb::Slice SliceOf(const Key& key) { return {key.view().data(), key.view().size()}; }
inline std::string_view ViewOf(const leveldb::Slice& slice) { return {slice.data(), slice.size()}; }

}  // namespace shoal::meta
