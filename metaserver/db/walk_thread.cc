#include "metaserver/db/walk_thread.h"

namespace shoal::meta {

Task<void> WalkThread::Run(FunctionRef<void(leveldb::DB*)> job) {
  auto run = [&] { job(db_); };
  co_await pool_.Await(loop_, run);
}

}  // namespace shoal::meta
