// The methods of Marks that detect outdated data directories by comparing them with the metaserver's records.
#include <fmt/format.h>

#include <algorithm>

#include "chunkserver/store/marks.h"
#include "common/base/printable.h"
#include "common/proto/marks.pb.h"

namespace shoal {
namespace {

constexpr Duration kAskTimeout = 10s;

// Returns the metaserver's record of a data directory, or null. Searches by id first, since the directory may have
// moved, and then by path.
const pb::DiskMark* FindKnown(const pb::MarksResponse& response, uint64_t disk, const std::string& path) {
  auto found = std::ranges::find(response.known(), disk, &pb::DiskMark::disk);
  if (found == response.known().end()) found = std::ranges::find(response.known(), path, &pb::DiskMark::path);
  return found == response.known().end() ? nullptr : &*found;
}

bool LiesAbove(const std::string& upper, const std::string& lower) {
  return !upper.empty() && upper != lower && lower.starts_with(upper == "/" ? upper : upper + "/");
}

void AddWitnessed(const WitnessedMarks& witnessed, pb::MarksRequest* request) {
  for (const auto& [disk, mark] : witnessed.marks) {
    if (disk == 0) break;
    pb::DiskMark* other = request->add_witnessed();
    other->set_disk(disk);
    other->set_mark(mark);
  }
}

}  // namespace

Task<Status> Marks::Compare(std::shared_ptr<Connection> connection, bool registered) {
  pb::MarksRequest request;
  request.set_server_uuid(server_uuid_);
  request.set_name(name_);
  request.set_ask(true);
  for (const Directory& directory : directories_) {
    const History::Position position = directory.disk->history().position();
    pb::DiskMark* own = request.add_disks();
    own->set_disk(position.disk);
    if (!directory.compared) own->set_own_mark(position.mark);
    if (!registered) AddWitnessed(directory.disk->history().witnessed(), &request);
  }
  Payload nothing;
  auto reply = co_await CallTyped<pb::MarksResponse>(connection, pb::MARKS, request, std::move(nothing), kAskTimeout);
  if (!reply) co_return Fail(std::move(reply).error());
  for (Directory& directory : directories_) {
    // A failed disk's replicas can still be read, so it too must be checked once for being outdated. Skip it if that
    // has been done, or if it has no replicas.
    if (directory.disk->failed() && (directory.compared || directory.disk->replicas() == 0)) continue;
    co_await Judge(&directory, &reply->message);
  }
  const bool none = std::ranges::all_of(directories_, [](const Directory& d) { return d.disk->failed(); });
  if (!none || !reply->message.new_server()) co_return Status();
  const Disk& first = *directories_.front().disk;
  co_return Fail(ErrorCode::kExists,
                 fmt::format("the data directory {} can't be used: {}", first.path(), first.Report().reason()));
}

Task<void> Marks::Judge(Directory* directory, const pb::MarksResponse* response) {
  Disk* disk = directory->disk;
  const History::Position own = disk->history().position();
  const pb::DiskMark* known = FindKnown(*response, own.disk, disk->path());
  const bool first = !std::exchange(directory->compared, true);
  if (!known || known->disk() == directory->accepted) co_return;
  DirectorySigns signs{
      .same_id = known->disk() == own.disk,
      .mark = own.mark,
      .known_mark = known->mark(),
      .uncovered = first && known->path() == disk->path() && LiesAbove(disk->mount(), known->mount()),
      .other_run = known->started_ns() != 0 && known->started_ns() != disk->history().started_before_ns(),
      .has_replicas = disk->replicas() > 0 && !response->new_server(),
      .crashed = first && !disk->history().was_clean()};
  if (!signs.same_id) directory->accepted = known->disk();
  if (signs.uncovered) {
    const bool confirmed = co_await IsConfirmed(disk);
    signs.uncovered = !confirmed;
  }
  switch (JudgeAge(signs)) {
    case DirectoryAge::kCurrent: break;
    case DirectoryAge::kMayLackTouched: co_await DoubtTouched(disk, known); break;
    case DirectoryAge::kOlder:
      if (first) disk->history().NoteRolledBack();
      co_await WentBack(disk, known->mark(), false);
      break;
    case DirectoryAge::kForeign: co_await WentBack(disk, 0, true); break;
    case DirectoryAge::kUnmounted: co_await RefuseUnmounted(disk, known); break;
    case DirectoryAge::kNew:
      disk->history().Tell(fmt::format(
          "{} is not the data directory that was there before, and is used as a new one. If its disk is only not mounted: stop the chunkserver, mount it, and start it again",
          disk->path()));
  }
}

Task<void> Marks::RefuseUnmounted(Disk* disk, const pb::DiskMark* known) {
  disk->Note(
      {ErrorCode::kIo,
       fmt::format(
           "it was on a disk that is not mounted at {} now. Mount that, and start the chunkserver again; to store data on the file system at {} instead, run before: touch {}",
           known->mount(), disk->mount(), Quoted(disk->path() + "/" + kConfirmedName))});
  OnQueue forget(loop_, disk->syncs(), [&] {
    store_.ForgetAll(*disk);
    return true;
  });
  co_await forget;
}

// Marks all replicas of an outdated or unrecognized directory as suspect, and raises its write progress counter past
// `above`. If a full disk keeps that from being saved, the next startup detects the same problem again.
Task<void> Marks::WentBack(Disk* disk, uint64_t above, bool other) {
  OnQueue suspect(loop_, disk->syncs(), [&] {
    const size_t count = store_.SuspectAll(*disk);
    disk->history().Tell(
        fmt::format("{} {}. Its {} replicas are not used until they have been compared with other copies", disk->path(),
                    other ? "has lost its history, or is another directory than before"
                          : "has gone back in time: it is an older copy",
                    count));
    return disk->history().Advance(above);
  });
  const Status kept = co_await suspect;
  if (!kept && !IsScarcity(kept.error().code)) disk->Note(kept.error());
}

Task<void> Marks::DoubtTouched(Disk* disk, const pb::DiskMark* known) {
  if (known->touched().empty()) co_return;
  OnQueue doubt(loop_, disk->syncs(), [&] {
    for (uint64_t chunk : known->touched()) store_.DoubtTouched(*disk, ChunkId{chunk});
    return true;
  });
  co_await doubt;
}

// Returns whether the operator has created the file that confirms the use of this directory. Deletes that file, so that
// it does not hide a later case of an unmounted disk.
Task<bool> Marks::IsConfirmed(Disk* disk) {
  OnQueue confirmed(loop_, disk->syncs(), [&] { return disk->files().Unlink(disk->path() + "/" + kConfirmedName); });
  const Status found = co_await confirmed;
  co_return found.has_value();
}

}  // namespace shoal
