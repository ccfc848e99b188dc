// The settings of a directory: trash, quota, and the schedule of its snapshots.
#include "client/restore/areas.h"

namespace shoal {

using api_internal::Failed;
using api_internal::IsPeriod;
using api_internal::Refused;
using api_internal::Shared;
using api_internal::ToFsResult;
using api_internal::ToFsStatus;
using api_internal::WholeSeconds;

Task<Status> api_internal::SetAreaAt(Shared& shared, std::string path, pb::SetAreaRequest request) {
  CO_TRY_ASSIGN(const InodeId directory, co_await WalkToLiveDirectory(shared, std::move(path)));
  request.set_inode(directory.value);
  CO_TRY(co_await shared.engine->SetArea(shared.cred, request));
  co_return Status();
}

namespace {

Task<Result<pb::GetAreasResponse>> AreasOverPath(Shared& shared, std::string path, bool exact) {
  CO_TRY_ASSIGN(const client::Attr found, co_await shared.Walk(std::move(path), true));
  if (!IsLive(shared, found.inode)) co_return pb::GetAreasResponse();
  co_return co_await AreasOver(shared, found.inode, exact, true);
}

Task<Result<SnapshotSchedule>> ScheduleAt(Shared& shared, std::string path) {
  CO_TRY_ASSIGN(const InodeId directory, co_await WalkToLiveDirectory(shared, std::move(path)));
  CO_TRY_ASSIGN(const pb::GetAreasResponse found, co_await AreasOver(shared, directory));
  if (found.areas().empty() || found.areas(0).inode() != directory.value) co_return SnapshotSchedule();
  const pb::SnapshotSchedule& schedule = found.areas(0).record().schedule();
  co_return SnapshotSchedule{WholeSeconds(schedule.every_ns()), WholeSeconds(schedule.keep_ns())};
}

QuotaInfo ToQuotaInfo(const pb::AreaInfo& area) {
  const pb::QuotaRecord& quota = area.record().quota();
  QuotaInfo info;
  info.directory = area.path();
  info.inode = area.inode();
  if (quota.has_max_bytes()) info.max_bytes = quota.max_bytes();
  if (quota.has_max_files()) info.max_files = quota.max_files();
  info.bytes = std::max<int64_t>(quota.usage().bytes(), 0);
  info.files = std::max<int64_t>(quota.usage().files(), 0);
  info.directories = std::max<int64_t>(quota.usage().directories(), 0);
  if (area.has_full_in_ns()) info.full_in = WholeSeconds(area.full_in_ns());
  return info;
}

}  // namespace

FsStatus FileSystem::SetTrash(std::string_view directory, bool on, std::optional<std::chrono::seconds> keep) {
  if (keep && !IsPeriod(*keep))
    return Refused<FsStatus>(ErrorCode::kInvalidArgument, "the trash can keep files for one second to 100 years");
  pb::SetAreaRequest request;
  request.set_trash(on);
  if (keep) request.set_trash_keep_ns(Duration(*keep).count());
  return ToFsStatus(shared_->Run(SetAreaAt(*shared_, std::string(directory), std::move(request))));
}

FsResult<TrashInfo> FileSystem::GetTrash(std::string_view path) {
  const auto found = shared_->Run(AreasOverPath(*shared_, std::string(path), false));
  if (!found) return Failed(found);
  for (const pb::AreaInfo& area : found->areas()) {
    if (!area.record().has_trash()) continue;
    const pb::TrashRecord& trash = area.record().trash();
    return TrashInfo{trash.on(), area.path(), WholeSeconds(trash.keep_ns()), trash.names(), trash.bytes()};
  }
  return TrashInfo();
}

FsStatus FileSystem::SetQuota(std::string_view directory, std::optional<uint64_t> max_bytes,
                              std::optional<uint64_t> max_files) {
  if (!max_bytes && !max_files)
    return Refused<FsStatus>(ErrorCode::kInvalidArgument, "a quota needs a limit on bytes, on files, or on both");
  pb::SetAreaRequest request;
  if (max_bytes) request.set_max_bytes(*max_bytes);
  if (max_files) request.set_max_files(*max_files);
  return ToFsStatus(shared_->Run(SetAreaAt(*shared_, std::string(directory), std::move(request))));
}

FsStatus FileSystem::RemoveQuota(std::string_view directory) {
  pb::SetAreaRequest request;
  request.set_remove_quota(true);
  return ToFsStatus(shared_->Run(SetAreaAt(*shared_, std::string(directory), std::move(request))));
}

FsResult<QuotaInfo> FileSystem::GetQuota(std::string_view path) {
  const auto found = shared_->Run(AreasOverPath(*shared_, std::string(path), true));
  if (!found) return Failed(found);
  for (const pb::AreaInfo& area : found->areas()) {
    if (area.record().quota().counting())
      return ToFsResult<QuotaInfo>(
          Fail(ErrorCode::kBusy, "the usage of " + area.path() + " is still being counted: try again later"));
    if (area.record().has_quota()) return ToQuotaInfo(area);
  }
  return ToFsResult<QuotaInfo>(Fail(ErrorCode::kNoData, std::string(path) + " is under no quota"));
}

FsStatus FileSystem::SetSnapshotSchedule(std::string_view directory, const SnapshotSchedule& schedule) {
  pb::SetAreaRequest request;
  pb::SnapshotSchedule* wanted = request.mutable_schedule();
  if (schedule.every != 0s) {
    if (!IsPeriod(schedule.every) || !IsPeriod(schedule.keep))
      return Refused<FsStatus>(ErrorCode::kInvalidArgument,
                               "a schedule needs an interval and a time to keep, each of one second to 100 years");
    wanted->set_every_ns(Duration(schedule.every).count());
    wanted->set_keep_ns(Duration(schedule.keep).count());
  }
  return ToFsStatus(shared_->Run(SetAreaAt(*shared_, std::string(directory), std::move(request))));
}

FsResult<SnapshotSchedule> FileSystem::GetSnapshotSchedule(std::string_view directory) {
  return ToFsResult(shared_->Run(ScheduleAt(*shared_, std::string(directory))));
}

}  // namespace shoal
