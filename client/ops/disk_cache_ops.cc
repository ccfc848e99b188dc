// The engine's entry points for the disk cache, through which a mount serves the `shoal cache` commands.
#include "client/disk_cache/disk_cache.h"
#include "client/ops/engine_impl.h"

namespace shoal::client {

Task<Result<CacheReport>> Engine::UseDiskCache(Handle& handle, CacheRequest request) {
  if (!impl_->disk_cache) co_return Fail(ErrorCode::kNotSupported, "there is no cache");
  const StatePtr state = handle.state_;
  DiskCache& cache = *impl_->disk_cache;
  if (request.action == CacheRequest::Action::kDropAll) co_return co_await cache.Serve(state, request);
  if (state->opens.HasUnreported() && !state->locations.Cover(state->size())) impl_->opens.ReportLate(state);
  if (!state->IsClean()) {
    CO_TRY(co_await impl_->writer.Flush(state));
  }
  CO_TRY(co_await impl_->leases.Acquire(state, LeaseMode::kShared));
  CO_TRY_ASSIGN(const CacheReport first, co_await cache.Serve(state, request));
  // The cache learns that its disk is full only when writes fail, and evicts to make room for later ones. So if fetched
  // blocks were not stored, try once more.
  if (first.fetched == 0 || first.cached >= first.end - request.offset) co_return first;
  CO_TRY_ASSIGN(CacheReport again, co_await cache.Serve(state, request));
  again.fetched += first.fetched;
  co_return again;
}

std::string Engine::DiskCacheTrouble() const { return impl_->disk_cache ? impl_->disk_cache->store().Trouble() : ""; }

uint64_t Engine::DiskCacheBytes() const { return impl_->disk_cache ? impl_->disk_cache->store().used() : 0; }

}  // namespace shoal::client
