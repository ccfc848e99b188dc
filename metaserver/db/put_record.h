// Serializes a record into a LevelDB write batch.
#pragma once

#include "metaserver/db/keys.h"
#include "metaserver/db/store.h"

namespace leveldb {
class WriteBatch;
}

namespace shoal::meta {

void PutRecord(leveldb::WriteBatch* batch, const Key& key, const Message& record);

}  // namespace shoal::meta
