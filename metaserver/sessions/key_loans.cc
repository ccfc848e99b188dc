#include "metaserver/sessions/key_loans.h"

#include <fmt/format.h>

#include "common/base/clock.h"
#include "common/rpc/rpc.h"

namespace shoal::meta {
namespace {

// How long a lent key is valid. It lists the user's groups, so this bounds how long a removed group membership still
// works.
constexpr Duration kLoanLasts = std::chrono::hours(24);
// A user in more groups is lent no key, as the key might not fit into the handshake.
constexpr int kMostLentGroups = 150;

}  // namespace

Result<pb::ClientRights> RightsOfLoan(const pb::ClientRights* lender, const pb::LendKeyRequest& request) {
  const pb::Caller& caller = request.caller();
  if (!caller.session()) return NoSession();
  if (caller.uid() == 0) return Fail(ErrorCode::kAccessDenied, "a mount lends no key to root");
  if (caller.groups_size() > kMostLentGroups)
    return Fail(ErrorCode::kAccessDenied, fmt::format("the user is in more than {} groups", kMostLentGroups));
  if (caller.root() && request.inode() != caller.root())
    return Fail(ErrorCode::kAccessDenied, "the mount shows only a part of its key's root");
  pb::ClientRights rights;
  rights.set_serial(lender ? lender->serial() : kSerialOfClusterLoans);
  if (lender) rights.set_name(lender->name());
  rights.set_lender(caller.session());
  rights.set_until_ns(WallClock() + kLoanLasts.count());
  rights.set_read_only(caller.read_only() || request.read_only());
  rights.set_manage(!lender || lender->manage());
  rights.set_squash(true);
  rights.set_uid(caller.uid());
  rights.set_gid(caller.gid());
  *rights.mutable_groups() = caller.groups();
  rights.set_mounted_root(!caller.root() && request.inode() != kRootInode.value);
  rights.set_root(rights.mounted_root() ? request.inode() : caller.root());
  return rights;
}

Status CheckLoan(const Sessions& sessions, const Connection& connection) {
  const pb::ClientRights& rights = *connection.rights();
  const Session* mount = sessions.Find(SessionId(rights.lender()));
  if (!mount || mount->ending || WallClock() >= rights.until_ns())
    return Fail(ErrorCode::kAccessDenied, "the key that the mount has lent has ended: run the command again");
  const std::shared_ptr<Connection> link = mount->connection.lock();
  if (!link) return Fail(ErrorCode::kNotReady, "the mount that has lent the key is not connected");
  if (link->peer_host() == connection.peer_host()) return {};
  return Fail(ErrorCode::kAccessDenied, "the key that the mount has lent works only from " + link->peer_host());
}

bool IsSessionOf(const Session& session, const pb::ClientRights& rights) {
  if (session.client_key != rights.serial()) return false;
  if (!rights.lender()) return true;
  return session.rights && session.rights->lender() == rights.lender() && session.rights->uid() == rights.uid() &&
         session.rights->until_ns() == rights.until_ns();
}

}  // namespace shoal::meta
