#include "client/cache/early_calls.h"

#include <sys/stat.h>

#include "client/base/xattrs.h"
#include "common/base/log.h"

namespace shoal::client {

void EarlyCalls::Compare(const std::vector<Attr>& foreseen, const pb::Attr& told) {
  for (const Attr& attr : foreseen) {
    if (attr.inode.value == told.inode()) CompareOne(attr, FromProto(told));
  }
}

// Another change may have been under way at the same time, somebody has read it, or wants another number of copies:
// what is so is asked for.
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

// `leases_lost`: meanwhile, so that it may have been done before.
void EarlyCalls::Failed(pb::Method method, const Error& error, bool leases_lost, const std::vector<Attr>& foreseen) {
  if (error.code == ErrorCode::kCancelled) {  // this client ends, and nobody will send it again
    LogError("{} was reported as done, and is lost unless the metaserver has got it", pb::Method_Name(method));
    core_.write_errors.Add();
    return;
  }
  if (leases_lost) {
    LogWarning("{}, done under a lease that was lost meanwhile: {}", pb::Method_Name(method), ToString(error));
  } else {
    LogError("{} was reported as done, but failed: {}", pb::Method_Name(method), ToString(error));
    core_.write_errors.Add();
  }
  for (const Attr& attr : foreseen) Forget(attr);
}

void EarlyCalls::Forget(const Attr& foreseen) {
  core_.early_surprises.Add();
  core_.leases.Forget(foreseen.inode);
  if (const StatePtr state = core_.Find(foreseen.inode)) state->attr_in_doubt = true;
  leases_.DropCaches(foreseen.inode, S_ISDIR(foreseen.mode));
}

}  // namespace shoal::client
