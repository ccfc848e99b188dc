// The methods of shoal::FileSystem that locate a file's data and set its number of copies.
#include <sys/stat.h>

#include <algorithm>

#include "client/api/shared.h"
#include "common/base/limits.h"
#include "common/erasure/stripe.h"
#include "common/proto/copies.pb.h"
#include "common/proto/meta.pb.h"

namespace shoal {

using api_internal::Failed;
using api_internal::Link;
using api_internal::Shared;
using api_internal::ToFsResult;
using api_internal::ToFsStatus;
using client::Attr;

namespace {

constexpr uint32_t kExtentsPerCall = 64;
constexpr Duration kServersStay = 10s;  // how long server names and racks, which rarely change, are cached

std::string FirstAddress(const std::string& addresses) { return addresses.substr(0, addresses.find(',')); }

// Returns the extent's replicas or, for an erasure-coded chunk, the data parts that overlap `range`.
std::vector<pb::Replica> HoldersOf(const pb::Extent& extent, const FileLocation& range) {
  std::vector<pb::Replica> holders(extent.replicas().begin(), extent.replicas().end());
  if (!extent.has_coding()) return holders;
  const Result<Stripe> stripe = Stripe::Of(extent.coding());
  if (!stripe) return holders;
  const auto first = static_cast<uint32_t>(range.offset % kChunkSize / kBlockSize);
  const auto last = static_cast<uint32_t>((range.offset + range.size - 1) % kChunkSize / kBlockSize);
  for (const PartRange& piece : stripe->RangesOf(first, last + 1 - first)) {
    const auto part = std::ranges::find(extent.parts(), piece.part, &pb::Replica::part);
    if (part != extent.parts().end()) holders.push_back(*part);
  }
  return holders;
}

Task<Status> LearnServers(Link* link, const pb::Replica* wanted) {
  const auto now = std::chrono::steady_clock::now();
  if (link->servers.contains(wanted->server()) && now - link->servers_known < kServersStay) co_return Status{};
  Result<pb::ListServersResponse> all = co_await link->engine->ListServers();
  // This client's key does not allow listing servers, so derive the host name from the replica's address.
  if (!all && all.error().code == ErrorCode::kAccessDenied) {
    const std::string address = FirstAddress(wanted->address());
    link->servers[wanted->server()] = {address.substr(0, address.rfind(':')), "", address};
    link->servers_known = now;
    co_return Status{};
  }
  if (!all) co_return Fail(std::move(all).error());
  for (const pb::ServerStatus& server : all->servers()) {
    link->servers[server.id()] = {server.host(), server.rack(), FirstAddress(server.address())};
  }
  // If the metaserver did not list the server, cache an empty entry, to avoid asking again each time.
  link->servers.try_emplace(wanted->server());
  link->servers_known = now;
  co_return Status{};
}

Task<Result<std::vector<FileLocation>>> LocatePath(Shared* shared, std::string path, uint64_t offset, uint64_t length) {
  CO_TRY_ASSIGN(const Attr attr, co_await shared->Walk(std::move(path), true));
  if (S_ISDIR(attr.mode)) co_return Fail(ErrorCode::kIsDirectory, "a directory has no data");
  std::vector<FileLocation> locations;
  if (!S_ISREG(attr.mode) || offset >= attr.size) co_return locations;
  const uint64_t end = offset + std::min(length, attr.size - offset);
  for (uint64_t at = offset; at < end;) {
    const uint64_t first = at / kChunkSize;
    CO_TRY_ASSIGN(const pb::GetExtentsResponse found,
                  co_await shared->engine->GetExtents(shared->cred, attr.inode, first, kExtentsPerCall));
    if (found.extents().empty() && end / kChunkSize > first + kExtentsPerCall) {  // report a long hole as one range
      const uint64_t next = co_await shared->engine->SkipHoles(shared->cred, attr.inode, first + kExtentsPerCall);
      locations.push_back({.offset = at, .size = std::min(end, next * kChunkSize) - at});
      at += locations.back().size;
      continue;
    }
    for (uint64_t index = first; index < first + kExtentsPerCall && at < end; ++index) {
      const uint64_t stop = std::min(end, (index + 1) * kChunkSize);
      FileLocation& location = locations.emplace_back();
      location.offset = at;
      location.size = stop - at;
      at = stop;
      const auto extent = std::ranges::find(found.extents(), index, &pb::Extent::index);
      if (extent == found.extents().end() || !extent->written()) continue;
      const std::vector<pb::Replica> holders = HoldersOf(*extent, location);
      for (const pb::Replica& replica : holders) {
        if (!replica.live()) continue;
        CO_TRY(co_await LearnServers(shared->link.get(), &replica));
        location.servers.push_back(shared->link->servers[replica.server()]);
      }
    }
  }
  co_return locations;
}

Task<Status> SetCopiesPath(Shared* shared, std::string path, uint32_t copies) {
  if (copies == 0) co_return Fail(ErrorCode::kInvalidArgument, "a file needs at least one copy");
  pb::SetCopiesRequest request;
  request.set_name(path);
  CO_TRY_ASSIGN(const Attr attr, co_await shared->Walk(std::move(path), true));
  request.set_inode(attr.inode.value);
  request.set_copies(copies);
  CO_TRY(co_await shared->engine->SetCopies(shared->cred, request));
  co_return Status{};
}

}  // namespace

FsResult<std::vector<FileLocation>> FileSystem::Locate(std::string_view path, uint64_t offset, uint64_t length) {
  return ToFsResult(shared_->Run(LocatePath(shared_.get(), std::string(path), offset, length)));
}

FsStatus FileSystem::SetCopies(std::string_view path, uint32_t copies) {
  return ToFsStatus(shared_->Run(SetCopiesPath(shared_.get(), std::string(path), copies)));
}

}  // namespace shoal
