// What a mount asks about the cache on this machine's disk.
#include "client/disk_cache/disk_cache.h"
#include "client/ops/engine_impl.h"

namespace shoal::client {

Task<Result<CacheReport>> Engine::UseDiskCache(Handle& handle, CacheRequest request) {
  if (!impl_->disk_cache) co_return Fail(ErrorCode::kNotSupported, "there is no cache");
  const StatePtr state = handle.state_;
  if (state->opens.HasUnreported() && !state->locations.Cover(state->size())) impl_->opens.ReportLate(state);
  if (!state->IsClean()) co_await impl_->writer.Flush(state);
  CO_TRY(co_await impl_->leases.Acquire(state, LeaseMode::kShared));
  co_return co_await impl_->disk_cache->Serve(state, request);
}

std::string Engine::DiskCacheTrouble() const { return impl_->disk_cache ? impl_->disk_cache->store().Trouble() : ""; }

uint64_t Engine::DiskCacheBytes() const { return impl_->disk_cache ? impl_->disk_cache->store().used() : 0; }

}  // namespace shoal::client
