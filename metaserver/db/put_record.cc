#include "metaserver/db/put_record.h"

#include <google/protobuf/message_lite.h>
#include <leveldb/write_batch.h>

#include "metaserver/db/slice.h"

namespace shoal::meta {

void PutRecord(leveldb::WriteBatch* batch, const Key& key, const Message& record) {
  static thread_local std::string scratch;
  scratch.clear();
  CHECK(record.AppendToString(&scratch));
  batch->Put(SliceOf(key), scratch);
}

}  // namespace shoal::meta
