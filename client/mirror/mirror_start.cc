#include "client/mirror/mirror_start.h"

#include <fmt/format.h>

#include <algorithm>

#include "client/trees/copied.h"
#include "common/base/printable.h"
#include "common/cluster/service_records.h"

namespace shoal::api_internal::mirror {
namespace {

Task<Status> CheckNotInside(Side& side, InodeId directory, Side& other, InodeId others) {
  if (side.place.shared->link->cluster_uuid != other.place.shared->link->cluster_uuid) co_return Status{};
  const std::string up = "..";
  while (directory != others) {
    CO_TRY_ASSIGN(const Item above, co_await side.Find(directory, up));
    if (!above || above.inode == directory) co_return Status{};
    directory = above.inode;
  }
  co_return Fail(ErrorCode::kInvalidArgument, fmt::format("{} is part of {}: name two separate directories",
                                                          Printable(side.place.shown), Printable(other.place.shown)));
}

std::unexpected<Error> InsideCopy(const Side& target) {
  return Fail(ErrorCode::kInvalidArgument,
              Printable(target.place.shown) + " is inside the target of another mirror: name a directory outside it");
}

Task<Result<Item>> FindOrMakeTarget(Round& round, InodeId source) {
  Side& target = round.target;
  Result<Item> top = co_await target.Top();
  if (top || top.error().code != ErrorCode::kNotFound) co_return top;
  const std::string what = "cannot make " + Printable(target.place.shown);
  const Result<Shared::Place> place = co_await target.place.shared->WalkParent(target.place.path);
  if (!place) co_return About(what, place.error());
  CO_TRY(co_await CheckNotInside(target, place->parent, round.source, source));
  History above(target);
  CO_TRY(co_await above.Load(place->parent));
  if (above.IsInsideCopy() || above.NewestCopy()) co_return InsideCopy(target);
  const auto made =
      co_await target.engine.Mkdir(target.cred, place->parent, place->name, client::kUnfinishedDirectoryMode);
  if (!made && made.error().code != ErrorCode::kExists) co_return About(what, made.error());
  co_return co_await target.Top();
}

Task<Status> LockTarget(Round& round, InodeId directory, Duration timeout) {
  Side& target = round.target;
  const LockRange all{.exclusive = true, .pid = static_cast<uint32_t>(getpid())};
  for (const SteadyTime deadline = Now() + timeout;;) {
    CO_TRY(round.GoesOn());
    const Status locked = co_await target.engine.SetLock(target.cred, directory, round.lock_owner, true, all, 0);
    if (locked) break;
    const std::string shown = Printable(target.place.shown);
    if (locked.error().code != ErrorCode::kWouldBlock) co_return About("cannot lock " + shown, locked.error());
    if (Now() >= deadline)
      co_return Fail(ErrorCode::kBusy, "another mirror is writing to " + shown + ": 'shoal locks' there shows it");
    round.work->step = MirrorWork::Step::kWaiting;
    co_await round.loop.Sleep(100ms);
  }
  round.locked = directory;
  co_return Status{};
}

// Finds the newest verified snapshot that both sides have. Snapshots of the same name are equal whichever way they were
// copied, so a mirror in the reverse direction can continue from them too.
Start FindBase(const History& source, const History& target) {
  Start start;
  const std::vector<Snapshot> originals = source.With(target);
  for (const Snapshot& copy : target.With(source)) {
    if (copy.unverified) continue;
    if (const auto same = std::ranges::find(originals, copy.name, &Snapshot::name); same != originals.end()) {
      start.base = same->number;
      start.base_copy = copy.number;
      start.orphan.reset();
    } else if (copy.to == target.tag()) {
      start.orphan = copy;
    }
  }
  for (auto one = originals.rbegin(); one != originals.rend() && one->number > start.base; ++one) {
    if (one->from == source.tag()) start.unfinished.push_back(one->number);
  }
  return start;
}

Status CheckBelongTogether(const Round& round, const Start& start, const History& source, const History& target) {
  const std::string from = Printable(round.source.place.shown), to = Printable(round.target.place.shown);
  const auto refuse = [](ErrorCode code, const std::string& why) {
    return Fail(code, fmt::format("{}; {}", why, kOverwriteHint));
  };
  std::vector<Snapshot> shared = target.With(source);
  std::erase_if(shared, std::mem_fn(&Snapshot::unverified));
  if (!shared.empty() && shared.back().from == target.tag())
    return refuse(ErrorCode::kNotEmpty, fmt::format("{} is the source of {}: check the order of the two", to, from));
  if (const Snapshot* copy = target.NewestCopy(); copy && copy->from != source.tag()) {
    return refuse(ErrorCode::kNotEmpty,
                  fmt::format("{} is the copy of another directory, or {} was made anew: check both paths", to, from));
  }
  if (start.orphan) {
    return refuse(ErrorCode::kStale,
                  fmt::format("{} has lost the snapshot {}: if it was restored from a backup, {} may have newer data",
                              from, start.orphan->name, to));
  }
  if (start.base || !start.unfinished.empty() || start.empty) return {};
  return refuse(ErrorCode::kNotEmpty,
                fmt::format("{} is not empty, and is no copy of {}: name an empty or new directory", to, from));
}

// Refuses a target that is an S3 bucket with its own settings. Even if it is empty, mirroring would replace its owner,
// policy and rules with the source's.
Task<Status> CheckNoOwnSettings(Round& round, const Item& to) {
  CO_TRY_ASSIGN(const client::Xattrs has, co_await round.target.Xattrs(to));
  const auto is_own = [](const auto& one) { return IsChosenSetting(one.first, one.second); };
  if (std::ranges::none_of(has, is_own)) co_return Status{};
  co_return Fail(ErrorCode::kNotEmpty, fmt::format("{} is a bucket with settings of its own: name a new directory; {}",
                                                   Printable(round.target.place.shown), kOverwriteHint));
}

}  // namespace

Task<Result<Start>> StartRound(Round& round, MirrorOptions options, History& source, History& target) {
  CO_TRY_ASSIGN(const Item from, co_await round.source.Top());
  CO_TRY_ASSIGN(const Item to, co_await FindOrMakeTarget(round, from.inode));
  CO_TRY(co_await CheckNotInside(round.target, to.inode, round.source, from.inode));
  CO_TRY(co_await CheckNotInside(round.source, from.inode, round.target, to.inode));
  CO_TRY(co_await LockTarget(round, to.inode, options.timeout));
  CO_TRY(co_await source.Load(from.inode));
  CO_TRY(co_await target.Load(to.inode));
  round.part_prefix = client::TemporaryPrefix(client::Purpose::kMirror, target.tag());
  Start start = FindBase(source, target);
  round.part_seed = start.base_copy;
  std::optional<uint64_t> cookie = 0;
  const auto names = co_await round.target.List(to.inode, cookie);
  if (!names) co_return About(Printable(round.target.place.shown), names.error());
  start.empty = names->empty();
  if (options.overwrite) co_return start;
  if (!start.base && target.IsInsideCopy()) co_return InsideCopy(round.target);
  CO_TRY(CheckBelongTogether(round, start, source, target));
  if (!start.base && start.unfinished.empty()) {
    CO_TRY(co_await CheckNoOwnSettings(round, to));
  }
  co_return start;
}

}  // namespace shoal::api_internal::mirror
