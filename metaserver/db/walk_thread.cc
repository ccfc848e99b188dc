#include "metaserver/db/walk_thread.h"

#include <memory>

namespace shoal::meta {

Task<void> WalkThread::Run(std::function<void(leveldb::DB*)> job) {
  auto done = std::make_shared<OneShot<bool>>(loop_);
  pool_.Run([this, done, job = std::move(job)] {
    job(db_);
    loop_.Post([done] { done->Set(true); });
  });
  OneShot<bool>& shot = *done;
  co_await shot;
}

}  // namespace shoal::meta
