// Opens a chunkserver's data directories, and checks that they are usable and belong to one server and one cluster.
#include <fmt/format.h>

#include <algorithm>

#include "chunkserver/disk/disk.h"
#include "chunkserver/disk/examine.h"
#include "common/base/log.h"

namespace shoal {
namespace {

// A data directory that has been examined, but has no Disk object yet.
struct Candidate : Examined {
  DataDirectory directory;
  Status usable;
};

// Returns whether `path` is the same directory as `locked`, possibly under another name such as a symbolic link.
bool AreOneDirectory(Files& files, const Candidate& locked, const std::string& path) {
  if (locked.directory.path == path) return true;
  const auto lock = files.Open(path + "/lock", Files::Mode::kRead);
  const auto ours = files.Space(locked.directory.path), theirs = files.Space(path);
  return locked.lock && lock && ours && theirs && ours->id == theirs->id && (*lock)->Number() != 0 &&
         (*lock)->Number() == locked.lock->Number();
}

// Locks and examines each directory. Fails if a directory is named twice, is locked by another process, or has too new
// a format. Any other error only marks that directory as unusable.
Result<std::vector<Candidate>> ExamineAll(Files& files, const std::vector<DataDirectory>& directories) {
  std::vector<Candidate> candidates;
  for (const DataDirectory& directory : directories) {
    for (const Candidate& other : candidates) {
      if (!AreOneDirectory(files, other, directory.path)) continue;
      return Fail(
          ErrorCode::kInvalidArgument,
          fmt::format("the data directory {} is named twice{}: remove one of its 'data =' lines or --data options",
                      directory.path,
                      other.directory.path == directory.path ? "" : ", also as " + other.directory.path));
    }
    Result<Examined> found = Examine(files, directory.path);
    if (!found && (found.error().code == ErrorCode::kBusy || found.error().code == ErrorCode::kNotSupported))
      return Fail(std::move(found).error());
    Candidate& candidate = candidates.emplace_back();
    candidate.directory = directory;
    if (found) {
      static_cast<Examined&>(candidate) = std::move(*found);
    } else {
      candidate.usable = Fail(std::move(found).error());
    }
  }
  return candidates;
}

// A start while a disk was unmounted may have given the empty mount point a new server identity, which would conflict
// with the real disks. So if any directory belongs to a cluster, ignore the identity of those that belong to none and
// hold no replicas.
void ForgetUnregistered(Files& files, std::vector<Candidate>& candidates) {
  auto registered = [](const Candidate& c) { return c.identity && !c.identity->cluster_uuid.empty(); };
  if (std::ranges::none_of(candidates, registered)) return;
  for (Candidate& c : candidates) {
    if (c.identity && !registered(c) && RequireNoReplicas(files, c.directory.path)) c.identity.reset();
  }
}

// Finds data directories that are copies of each other (they have the same random id), since they would serve the same
// replicas. Keeps the one with the highest write progress counter, and marks the others as unusable.
void SetCopiesAside(std::vector<Candidate>& candidates) {
  for (Candidate& c : candidates) {
    auto is_better = [&](const Candidate& other) {
      return other.disk == c.disk && (other.mark > c.mark || (other.mark == c.mark && &other < &c));
    };
    const auto better = std::ranges::find_if(candidates, is_better);
    if (c.disk == 0 || better == candidates.end()) continue;
    c.usable = Fail(ErrorCode::kExists, fmt::format("the data directory {} is a copy of {}: name only one of them",
                                                    c.directory.path, better->directory.path));
  }
}

// Returns the server and cluster that the directories belong to, or a new server if none has an identity. Returns
// kWrongCluster if they disagree.
Result<DirectoryIdentity> CommonIdentity(const std::vector<Candidate>& candidates) {
  const Candidate* first = nullptr;
  std::string cluster, cluster_from;
  uint32_t incarnation = 0;
  uint64_t life = 0;
  for (const Candidate& c : candidates) {
    if (!c.identity) continue;
    if (!first) first = &c;
    if (c.identity->server_uuid != first->identity->server_uuid) {
      return Fail(
          ErrorCode::kWrongCluster,
          fmt::format(
              "the data directory {} belongs to server {}, but {} to server {}: start each server with its own directories",
              c.directory.path, c.identity->server_uuid, first->directory.path, first->identity->server_uuid));
    }
    if (c.identity->incarnation > incarnation) {
      incarnation = c.identity->incarnation;
      life = c.identity->life;
    }
    const std::string& uuid = c.identity->cluster_uuid;
    if (!uuid.empty() && !cluster.empty() && uuid != cluster) {
      return Fail(ErrorCode::kWrongCluster,
                  fmt::format("the data directory {} belongs to cluster {}, but {} to cluster {}", c.directory.path,
                              uuid, cluster_from, cluster));
    }
    if (!uuid.empty()) {
      cluster = uuid;
      cluster_from = c.directory.path;
    }
  }
  return DirectoryIdentity{first ? first->identity->server_uuid : RandomUuid(), cluster, incarnation, life};
}

Status PrepareDisk(Disk& disk, const Candidate& c, const DirectoryIdentity& common) {
  const bool same = c.identity && c.identity->cluster_uuid == common.cluster_uuid;
  const DirectoryIdentity own = same ? *c.identity : common;
  const bool stored = same && c.repair.empty();
  Status ready = stored ? Status() : WriteIdentity(disk.files(), disk.path(), own);
  // Raise the format. A full or read-only disk must still start, and the next start tries again.
  if (stored && own.outdated) (void)WriteIdentity(disk.files(), disk.path(), own);
  if (ready) ready = disk.Prepare(own);
  if (!ready) {
    return Fail(ready.error().code,
                fmt::format("the data directory {} can't be used: {}", disk.path(), ready.error().message));
  }
  if (!c.repair.empty()) disk.history().Tell(c.repair);
  if (!c.identity) LogInfo("{} is now a data directory of server {}", disk.path(), common.server_uuid);
  return {};
}

}  // namespace

Result<OpenedDisks> OpenDisks(Files& files, const std::vector<DataDirectory>& directories, uint64_t reserved_bytes) {
  if (directories.empty()) return Fail(ErrorCode::kInvalidArgument, "no data directory was given: use --data DIR");
  TRY_ASSIGN(std::vector<Candidate> candidates, ExamineAll(files, directories));
  // If no directory says which server this is, an unusable directory may be the one that would. So fail, instead of
  // starting as a new server.
  const bool known = std::ranges::any_of(candidates, [](const Candidate& c) { return c.identity.has_value(); });
  for (const Candidate& c : candidates) {
    if (!known && !c.usable) return Fail(c.usable.error());
  }
  ForgetUnregistered(files, candidates);
  SetCopiesAside(candidates);
  OpenedDisks opened;
  TRY_ASSIGN(opened.identity, CommonIdentity(candidates));
  for (Candidate& c : candidates) {
    opened.disks.push_back(std::make_unique<Disk>(files, c.directory, reserved_bytes, std::move(c.lock)));
    if (c.usable) c.usable = PrepareDisk(*opened.disks.back(), c, opened.identity);
  }
  if (std::ranges::none_of(candidates, [](const Candidate& c) { return c.usable.has_value(); }))
    return Fail(candidates.front().usable.error());
  for (size_t i = 0; i < candidates.size(); ++i) {
    if (!candidates[i].usable) opened.disks[i]->GiveUp(candidates[i].usable.error());
  }
  return opened;
}

}  // namespace shoal
