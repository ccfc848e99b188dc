#include "metaserver/txn/batch.h"

#include <google/protobuf/message_lite.h>
#include <leveldb/write_batch.h>

#include "common/proto/record.pb.h"
#include "metaserver/db/commit.h"
#include "metaserver/db/put_record.h"
#include "metaserver/db/slice.h"
#include "metaserver/sessions/hand_in.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/primacy.h"

namespace shoal::meta {

TxnId SubmitBatch(MetaContext& context, leveldb::WriteBatch* batch, bool patient) {
  TxnId txn = context.commit->Next();
  pb::CommitRecord record;
  record.set_txn(txn.value);
  const Commit& commit = *context.commit;
  // What is durable from before the start is so by the last number of before.
  const bool nothing_synced = commit.durable() < commit.first();
  if (context.primacy) {  // what is durable is so in the members' own logs, not in LevelDB's
    record.set_term(context.primacy->term());
  } else {
    record.set_durable(nothing_synced ? commit.recovered().value : commit.durable().value);
  }
  if (txn == commit.first()) record.set_previous(commit.recovered().value);
  if (context.hand_in && context.hand_in->holding()) record.set_hand_in_above(context.hand_in->above().value);
  record.set_inodes(context.totals.inodes);
  record.set_file_bytes(context.totals.file_bytes);
  record.set_chunks(context.totals.chunks);
  PutRecord(batch, CommitKey(), record);
  context.commit->Submit(txn, *batch, patient);
  return txn;
}

}  // namespace shoal::meta
