#include "client/cache/early_calls.h"

#include <sys/stat.h>

#include "client/base/xattrs.h"
#include "common/base/log.h"
#include "common/cluster/acl.h"

namespace shoal::client {
namespace {

// Returns whether `a` and `b` agree in every attribute that `request` sets.
bool AgreeIn(const pb::SetAttrRequest& request, const Attr& a, const Attr& b) {
  return (!request.has_mode() || a.mode == b.mode) && (!request.has_uid() || a.uid == b.uid) &&
         (!request.has_gid() || a.gid == b.gid) &&
         (!(request.has_atime_ns() || request.atime_now()) || a.atime_ns == b.atime_ns) &&
         (!(request.has_mtime_ns() || request.mtime_now()) || a.mtime_ns == b.mtime_ns);
}

// Returns whether `a` and `b` are known to agree in the extended attribute that `request` names.
template <typename XattrRequest>
bool AgreeIn(const XattrRequest& request, const Attr& a, const Attr& b) {
  const XattrList *first = XattrsOf(a), *second = XattrsOf(b);
  if (!first || !second || (request.name() == kAccessAcl && a.mode != b.mode)) return false;
  const XattrList::One *one = first->Find(request.name()), *other = second->Find(request.name());
  if (one && other) return one->value && one->value == other->value;
  return !one && !other && !first->partial && !second->partial;
}

}  // namespace

void EarlyCalls::Compare(const std::vector<Attr>& foreseen, const pb::Attr& told) {
  for (const Attr& attr : foreseen) {
    if (attr.inode.value == told.inode()) CompareOne(attr, FromProto(told));
  }
}

// Compares an inode's predicted attributes with the metaserver's. The change counters, atime and number of copies may
// differ because of concurrent activity; then the inode is only marked for refetching. Any other difference is logged,
// and the inode's cached state is dropped.
void EarlyCalls::CompareOne(const Attr& foreseen, Attr told) {
  told.leased = foreseen.leased;
  if (!S_ISREG(told.mode)) told.foreign_change = foreseen.foreign_change;
  if (!XattrsDiffer(told, foreseen)) {
    told.no_xattrs = foreseen.no_xattrs;
    told.xattrs = foreseen.xattrs;
  }
  if (told == foreseen) return;
  told.change = foreseen.change;
  told.foreign_change = foreseen.foreign_change;
  told.copies = foreseen.copies;
  told.atime_ns = foreseen.atime_ns;
  if (told == foreseen) return core_.leases.Changed(foreseen.inode);
  LogWarning(
      "inode {:x} differs from what was predicted: mode {:o} not {:o}, {} links not {}, size {} not {}, times {} {} {} not {} {} {}",
      foreseen.inode.value, told.mode, foreseen.mode, told.nlink, foreseen.nlink, told.size, foreseen.size,
      told.atime_ns, told.mtime_ns, told.ctime_ns, foreseen.atime_ns, foreseen.mtime_ns, foreseen.ctime_ns);
  Forget(foreseen);
}

// Handles the failure of an operation that the program believes done. `leases_lost` means that the client lost its
// leases during the call, so the operation may have been executed already.
void EarlyCalls::Failed(pb::Method method, const google::protobuf::MessageLite& request, const Cred& cred,
                        const Error& error, bool leases_lost, const std::vector<Attr>& foreseen, const Attr* before) {
  if (error.code == ErrorCode::kCancelled) {  // the client is shutting down, and will not resend the request
    LogError("{} was reported as done, and is lost unless the metaserver has got it", pb::Method_Name(method));
    core_.write_errors.Add();
    return;
  }
  for (const Attr& attr : foreseen) Forget(attr);
  const bool removes = method == pb::UNLINK || method == pb::RMDIR;
  if (leases_lost && removes && error.code == ErrorCode::kNotFound) return;  // the name is gone, as the program thinks
  Refusal refusal{method, request.SerializeAsString(), cred, error, foreseen, before ? *before : Attr()};
  if (!leases_lost) return Lose(refusal);
  reviews_.push_back(std::move(refusal));
  if (reviews_.size() == 1) core_.tasks.Spawn(Review());
}

Task<void> EarlyCalls::Review() {
  while (!reviews_.empty()) {
    const Refusal& refusal = reviews_.front();
    bool done = false;
    if (refusal.method == pb::RENAME) done = co_await WasRenamed(refusal);
    if (refusal.method == pb::SET_ATTR) done = co_await ChangeAgain<pb::SetAttrRequest>(refusal);
    if (refusal.method == pb::SET_XATTR) done = co_await ChangeAgain<pb::SetXattrRequest>(refusal);
    if (refusal.method == pb::REMOVE_XATTR) done = co_await ChangeAgain<pb::RemoveXattrRequest>(refusal);
    if (!done) Lose(refusal);
    reviews_.pop_front();
  }
  reviewed_.WakeAll();
}

Task<void> EarlyCalls::Reviewed() {
  while (!reviews_.empty()) co_await reviewed_.Wait();
}

// Returns whether the refused rename was in fact executed earlier, and only its answer was lost. The ctime
// distinguishes it from the same rename by another client.
Task<bool> EarlyCalls::WasRenamed(const Refusal& refusal) {
  pb::RenameRequest rename;
  if (!rename.ParseFromString(refusal.request)) co_return false;
  pb::LookupRequest lookup;
  lookup.set_parent(rename.new_parent());
  lookup.set_name(rename.new_name());
  const Result<pb::AttrResponse> found =
      co_await core_.session.Call<pb::AttrResponse>(pb::LOOKUP, lookup, refusal.cred, CallKind::kRead);
  co_return found && found->attr().inode() == rename.inode() && found->attr().ctime_ns() == rename.caller().now_ns();
}

template <typename Request>
Task<bool> EarlyCalls::ChangeAgain(const Refusal& refusal) {
  Request request;
  if (refusal.error.code != ErrorCode::kStale || !request.ParseFromString(refusal.request)) co_return false;
  pb::GetAttrRequest question;
  question.set_inode(request.inode());
  Result<pb::AttrResponse> answer =
      co_await core_.session.Call<pb::AttrResponse>(pb::GET_ATTR, question, refusal.cred, CallKind::kRead);
  if (!answer) co_return false;
  const Attr now = FromProto(answer->attr());
  if (AgreeIn(request, now, refusal.foreseen.front())) co_return true;
  if (!AgreeIn(request, now, refusal.before)) co_return false;
  request.clear_caller();
  request.clear_change();
  const uint64_t since = core_.leases.Now();
  answer = co_await core_.session.Call<pb::AttrResponse>(refusal.method, request, refusal.cred, CallKind::kMutate);
  if (answer) (void)core_.Seen(answer->attr(), since, true);
  else core_.leases.Changed(now.inode);
  leases_.DropCaches(now.inode, S_ISDIR(now.mode));
  co_return answer.has_value();
}

void EarlyCalls::Lose(const Refusal& refusal) {
  const std::string what = refusal.foreseen.empty() ? "" : core_.leases.NameOf(refusal.foreseen.front().inode) + ": ";
  LogError("{}{} was reported as done, but failed: {}", what, pb::Method_Name(refusal.method), ToString(refusal.error));
  core_.write_errors.Add();
  core_.early_losses.Add();
  has_lost_ = true;
  for (const Attr& attr : refusal.foreseen) {
    if (S_ISDIR(attr.mode) || attr.inode == refusal.before.inode) unheard_.insert(attr.inode);
  }
  lost_();
}

void EarlyCalls::Forget(const Attr& foreseen) {
  core_.early_surprises.Add();
  core_.leases.Forget(foreseen.inode);
  if (const StatePtr state = core_.Find(foreseen.inode)) state->attr_in_doubt = true;
  leases_.DropCaches(foreseen.inode, S_ISDIR(foreseen.mode));
}

}  // namespace shoal::client
