#include "fuse/fs/own_walk.h"

#include <sys/syscall.h>
#include <unistd.h>

#include <utility>

#include "fuse/base/creds.h"

namespace shoal::fuse {
namespace {
constexpr uint32_t kListedEntries = 1024, kListedBytes = 512 << 10;
}  // namespace

void OwnWalk::Begin(client::Cred user) {
  user_ = std::move(user);
  stand_in_.reset();
  found_ = {};
}

void OwnWalk::Run(const std::function<void()>& calls) {
  walker_ = static_cast<uint32_t>(syscall(SYS_gettid));
  calls();
  walker_ = 0;
}

template <typename T, typename Ask>
Task<Result<T>> OwnWalk::AsWhoMay(InodeId directory, Ask ask) {
  const client::Cred asker = user();
  Result<client::Attr> attr = found_;
  if (found_.inode != directory) attr = co_await engine_.GetAttr(asker, directory);
  std::vector<client::Cred> creds = StandInsFor(user_, attr ? attr->uid : 0, attr ? attr->gid : 0);
  if (stand_in_) creds.push_back(*stand_in_);
  for (const client::Cred& cred : creds) {
    Result<T> answer = co_await ask(cred);
    if (!answer && answer.error().code == ErrorCode::kAccessDenied) continue;
    if (&cred != &creds.front()) stand_in_ = cred;
    co_return answer;
  }
  co_return Fail(ErrorCode::kAccessDenied);
}

Task<Result<client::Attr>> OwnWalk::Lookup(InodeId parent, std::string name) {
  const auto look_up = [&](const client::Cred& cred) { return engine_.Lookup(cred, parent, name); };
  Result<client::Attr> found = co_await AsWhoMay<client::Attr>(parent, look_up);
  if (found) found_ = *found;
  co_return found;
}

Task<Result<client::DirPage>> OwnWalk::List(InodeId directory, uint64_t cookie) {
  const auto list = [this, directory, cookie](const client::Cred& cred) {
    return engine_.ReadDir(cred, directory, cookie, kListedEntries, kListedBytes, false);
  };
  return AsWhoMay<client::DirPage>(directory, list);
}

}  // namespace shoal::fuse
