#include "client/mirror/mirror.h"

#include <fmt/format.h>

#include <ranges>

#include "client/mirror/mirror_damage.h"
#include "client/mirror/mirror_plan.h"
#include "client/mirror/mirror_start.h"

namespace shoal {
namespace api_internal {
namespace mirror {
namespace {

// Runs one mirror round: snapshots the source, plans, sends, verifies, and deletes old snapshots. Lives in the
// coroutine that awaits Run.
class Steps {
 public:
  Steps(Round& round, MirrorOptions options)
      : round_(round), work_(*round.work), options_(options), source_(round.source), target_(round.target) {}
  Task<Result<MirrorResult>> Run();

 private:
  Task<Status> Compare(Plan& plan, uint64_t snapshot);
  Task<Status> PlanChanges(Plan& plan);
  Task<Status> KeepTarget(const Plan& plan);
  Task<Status> SendAndVerify(Plan& plan);
  Task<Status> Verify(uint64_t snapshot);
  Task<Status> ExpireCopies();
  Task<Status> DeleteOriginals();
  std::unexpected<Error> Incomplete() const;

  Round& round_;
  MirrorWork& work_;
  const MirrorOptions options_;
  History source_, target_;
  Start start_;
  Snapshot new_;   // the source's snapshot that this round copies
  Snapshot copy_;  // the target's snapshot of the result
  Comparison comparison_;
  // If the source has lost the snapshot that the target last copied, the target's copy is renamed to "kept-...", and no
  // round deletes it. This is the snapshot number of that copy, or 0.
  uint64_t kept_ = 0;
};

Task<Result<MirrorResult>> Steps::Run() {
  CO_TRY_ASSIGN(start_, co_await StartRound(round_, options_, source_, target_));
  work_.step = MirrorWork::Step::kComparing;
  const std::vector<Snapshot> copies = target_.With(source_);
  for (const Snapshot& copy : copies) {
    if (!copy.unverified || copy.incomplete) continue;
    CO_TRY(co_await target_.Delete(copy.number));
  }
  const int64_t now = co_await round_.source.Clock();
  const std::string name = fmt::format("mirror-{}-{}-{}", Stamp(now), source_.tag(), target_.tag());
  CO_TRY_ASSIGN(new_, co_await source_.Create(name));

  Plan plan;
  comparison_.trusts_times = !start_.unfinished.empty();
  Status planned = co_await FindDamage(round_, round_.source, source_.directory());
  if (planned) planned = co_await FindDamage(round_, round_.target, target_.directory());
  if (planned) planned = co_await PlanChanges(plan);
  // If planning failed, nothing was sent from the new snapshot, so no later round needs it.
  if (!planned) (void)co_await source_.Delete(new_.number);
  CO_TRY(planned);
  // Delete the source snapshots of unfinished rounds, except those needed to recognize files that these rounds left in
  // the target. Otherwise rounds that keep failing would pile up snapshots.
  for (size_t i = 0; i < start_.unfinished.size(); ++i) {
    if (plan.witnesses.contains(i)) continue;
    CO_TRY(co_await source_.Delete(start_.unfinished[i]));
  }
  const bool trusted = plan.trusted;
  Status done = co_await SendAndVerify(plan);
  // Verification may fail because a power cut lost the bytes of a file that we trusted by its size and time, or because
  // a file was cloned from a damaged earlier copy. In those cases plan and send once more.
  if (!done && done.error().code == ErrorCode::kCorrupt && (trusted || !round_.target.damage.files.empty())) {
    start_.unfinished.assign(1, new_.number);
    CO_TRY(co_await PlanChanges(plan));
    done = co_await SendAndVerify(plan);
  }
  CO_TRY(done);
  CO_TRY(co_await ExpireCopies());
  if (copy_.incomplete) co_return Incomplete();
  CO_TRY(co_await DeleteOriginals());
  const MirrorResult result{new_.name, FileTime(Duration(new_.created_ns)), work_.files, work_.bytes};
  co_return result;
}

// Fills `plan` by comparing the source's new snapshot with the target's `snapshot`, or with the live target if 0.
Task<Status> Steps::Compare(Plan& plan, uint64_t snapshot) {
  Side &source = round_.source, &target = round_.target;
  const InodeId from = source_.directory(), to = target_.directory();
  Versions& top = comparison_.top;
  if (start_.base && !top.base) {
    comparison_.base_snapshot = start_.base;
    CO_TRY_ASSIGN(top.base, co_await source.InSnapshot(start_.base, from));
    CO_TRY_ASSIGN(top.base_copy, co_await target.InSnapshot(start_.base_copy, to));
    CO_TRY_ASSIGN(comparison_.at_source, co_await source.ListChanges(from, start_.base, new_.number));
  }
  if (start_.base) {
    CO_TRY_ASSIGN(comparison_.at_target, co_await target.ListChanges(to, start_.base_copy, snapshot));
  }
  CO_TRY_ASSIGN(top.wanted, co_await source.InSnapshot(new_.number, from));
  CO_TRY_ASSIGN(top.found, co_await target.InSnapshot(snapshot, to));
  comparison_.verifies = snapshot != 0;
  CO_TRY(co_await MakePlan(round_, comparison_, plan));
  comparison_.moved.merge(plan.moved);
  comparison_.unfinished.clear();
  comparison_.trusts_times = false;
  co_return Status{};
}

Task<Status> Steps::PlanChanges(Plan& plan) {
  work_.step = MirrorWork::Step::kComparing;
  for (const uint64_t snapshot : start_.unfinished) {
    CO_TRY_ASSIGN(const Item top, co_await round_.source.InSnapshot(snapshot, source_.directory()));
    comparison_.unfinished.push_back(top.inode);
  }
  CO_TRY(co_await Compare(plan, 0));
  if (plan.foreign == 0 || options_.overwrite) {
    CO_TRY(co_await CheckApplicable(round_, plan));
    co_return co_await KeepTarget(plan);
  }
  const std::string more = plan.foreign == 1 ? "" : fmt::format(" and {} more", plan.foreign - 1);
  co_return Fail(ErrorCode::kStale, fmt::format("somebody else has changed {}{}: stop what writes to the target; {}",
                                                round_.Shown(plan.first_foreign), more, kOverwriteHint));
}

Task<Status> Steps::KeepTarget(const Plan& plan) {
  if (start_.orphan && !kept_) {
    const std::string name = "kept-" + start_.orphan->name;
    kept_ = start_.orphan->number;
    CO_TRY(co_await target_.Rename(kept_, name));
    work_.kept.push_back(name);
  }
  if (!plan.doubtful && (!options_.overwrite || start_.empty || plan.CountChanges() == 0)) co_return Status{};
  const std::string name = "before-mirror-" + Stamp(round_.target.engine.Clock());
  CO_TRY(co_await target_.Create(name));
  work_.kept.push_back(name);
  co_return Status{};
}

// Applies the plan, takes a snapshot of the target, and verifies that. Unlike the live files, a snapshot is durable and
// can't change after verification.
Task<Status> Steps::SendAndVerify(Plan& plan) {
  work_.planned = work_.files + plan.CountChanges();
  work_.step = MirrorWork::Step::kSending;
  CO_TRY(co_await ApplyMirrorPlan(round_, comparison_, plan));
  work_.compared = 0;
  work_.step = MirrorWork::Step::kVerifying;
  const std::string name = new_.name + std::string(kUnverified);
  CO_TRY_ASSIGN(copy_, co_await target_.Create(name));
  const Status verified = co_await Verify(copy_.number);
  if (!verified) (void)co_await target_.Delete(copy_.number);
  CO_TRY(verified);
  copy_.incomplete = !round_.left_out.empty();
  copy_.name = new_.name + std::string(copy_.incomplete ? kIncomplete : "");
  co_return co_await target_.Rename(copy_.number, copy_.name);
}

Task<Status> Steps::Verify(uint64_t snapshot) {
  Plan left;
  CO_TRY(co_await FindDamage(round_, round_.target, target_.directory()));
  CO_TRY(co_await Compare(left, snapshot));
  const std::optional<client::TreePath> path = left.FirstDifference();
  if (!path) co_return round_.GoesOn();
  if (!round_.target.damage.files.empty())
    co_return Fail(ErrorCode::kCorrupt,
                   round_.Shown(*path) + " can't be read after the round: see 'shoal health' at the target");
  co_return Fail(ErrorCode::kCorrupt, round_.Shown(*path) +
                                          " differs from its source after the round: stop what "
                                          "writes to the target, and run the mirror again");
}

Task<Status> Steps::ExpireCopies() {
  std::vector<Snapshot> copies;
  const std::vector<Snapshot> all = target_.With(source_);
  for (const Snapshot& old : all) {
    if (old.number == kept_ || (old.unverified && !old.incomplete)) continue;
    const bool is_copy = old.to == target_.tag();
    if (is_copy) copies.push_back(old);
    if (is_copy || copy_.incomplete) continue;
    CO_TRY(co_await target_.Delete(old.number));
  }
  copies.push_back(copy_);
  const std::vector<uint64_t> expired = ExpiredCopies(copies, copy_.created_ns, options_.keep);
  for (const uint64_t number : expired) {
    CO_TRY(co_await target_.Delete(number));
  }
  co_return Status{};
}

// Deletes the source's earlier mirror snapshots. After a failover the source also has snapshots from when it was the
// target; those stay for `options_.keep` after they were superseded, like any target's.
Task<Status> Steps::DeleteOriginals() {
  const std::vector<Snapshot> all = source_.With(target_);
  std::set<int64_t> copied;  // times of the verified copies, in either direction
  for (const History* side : {&source_, &target_}) {
    for (const Snapshot& one : side->With(side == &source_ ? target_ : source_)) {
      if (one.to == side->tag() && !one.unverified) copied.insert(one.time_ns);
    }
  }
  for (const Snapshot& old : all) {
    const auto next = copied.upper_bound(old.time_ns);
    const int64_t replaced_ns = next == copied.end() ? new_.created_ns : *next;
    if (old.to == source_.tag() && new_.created_ns - replaced_ns < options_.keep.count()) continue;
    CO_TRY(co_await source_.Delete(old.number));
  }
  co_return Status{};
}

std::unexpected<Error> Steps::Incomplete() const {
  constexpr size_t kMostNamed = 20;
  const size_t count = round_.left_out.size();
  std::string names;
  for (const std::string& one : round_.left_out | std::views::values | std::views::take(kMostNamed))
    names += (names.empty() ? "" : "; ") + one;
  if (count > kMostNamed) names += fmt::format("; and {} more", count - kMostNamed);
  return Fail(ErrorCode::kIo, fmt::format("cannot read {}. All else has arrived, and is in the target's snapshot {}. "
                                          "Repair or remove {} at the source",
                                          names, copy_.name, count == 1 ? "that file" : "those files"));
}

Task<Result<MirrorResult>> RunRound(Round& round, MirrorOptions options) {
  Steps steps(round, options);
  Result<MirrorResult> result = co_await steps.Run();
  const LockRange all;
  if (round.locked)
    (void)co_await round.target.engine.Unlock(round.target.cred, round.locked, round.lock_owner, true, all);
  co_return result;
}

Task<Result<int64_t>> TimeOfCopy(Round& round, bool of_any_source) {
  History source(round.source), target(round.target);
  const Result<Item> to = co_await round.target.Top();
  if (!to && to.error().code == ErrorCode::kNotFound) co_return 0;
  CO_TRY(to);
  CO_TRY(co_await target.Load(to->inode));
  const Snapshot* copy = target.NewestCopy();
  if (!copy) co_return 0;
  if (of_any_source) co_return copy->time_ns;
  CO_TRY_ASSIGN(const Item from, co_await round.source.Top());
  CO_TRY(co_await source.Load(from.inode));
  co_return copy->from == source.tag() ? copy->time_ns : 0;
}

}  // namespace
}  // namespace mirror

Result<MirrorResult> MirrorOnce(const MirrorPlace& source, const MirrorPlace& target, MirrorOptions options,
                                const std::shared_ptr<MirrorWork>& work) {
  if (const char* why = source.shared->WhyRefused()) return Fail(ErrorCode::kCancelled, why);
  const auto round = std::make_shared<mirror::Round>(source, target, work);
  return target.shared->RunFor(mirror::RunRound(*round, options), round, work);
}

Result<int64_t> MirroredUntil(const MirrorPlace* source, const MirrorPlace& target) {
  const auto round = std::make_shared<mirror::Round>(source ? *source : target, target, nullptr);
  return target.shared->RunFor(mirror::TimeOfCopy(*round, !source), round);
}

}  // namespace api_internal

FsResult<MirrorResult> FileSystem::Mirror(std::string_view directory, FileSystem& other, std::string_view target) {
  const std::string from(directory), to(target);
  return api_internal::ToFsResult(api_internal::MirrorOnce({shared_, from, from}, {other.shared_, to, to}, {},
                                                           std::make_shared<api_internal::MirrorWork>()));
}

}  // namespace shoal
