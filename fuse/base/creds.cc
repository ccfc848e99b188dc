#include "fuse/base/creds.h"

#include <algorithm>

#include "client/base/xattrs.h"
#include "common/cluster/acl.h"
#include "common/os/threads.h"
#include "fuse/proc/files.h"

namespace shoal::fuse {
namespace {

// Generous, because a caller that is not read in time may be denied what its groups allow.
constexpr Duration kReadCredWithin = 10s;

const client::Privileges& PrivilegesOf(const client::Cred& cred) {
  static const client::Privileges kNone;
  return cred.privileges ? *cred.privileges : kNone;
}

}  // namespace

std::vector<client::Cred> StandInsFor(const client::Cred& user, uint32_t owner, uint32_t group) {
  std::vector<client::Cred> creds = {user};
  if (owner != user.uid && owner != 0) {
    creds.emplace_back().uid = owner;
    creds.back().gid = group;
  }
  if (user.uid != 0) creds.emplace_back();
  return creds;
}

std::optional<client::Cred> AnyUserWhoMay(const client::Attr& attr, uint32_t access) {
  constexpr uint32_t kMember = 65533;  // an arbitrary id for a group member; not 65534, which root may be mapped to
  if (attr.uid != 0) return client::Cred{.uid = attr.uid, .gid = attr.gid};
  std::vector<client::Cred> users = {{.uid = kMember, .gid = attr.gid}};
  for (const AclEntry& entry : ParseAcl(client::AclOf(attr, kAccessAcl).value_or(""))) {
    if (entry.tag == AclEntry::kUser) users.push_back({.uid = entry.id, .gid = kMember});
    if (entry.tag == AclEntry::kGroup) users.push_back({.uid = kMember, .gid = entry.id});
  }
  const auto may = [&](const client::Cred& user) { return user.uid != 0 && client::MayAccess(attr, user, access); };
  const auto found = std::ranges::find_if(users, may);
  return found == users.end() ? std::nullopt : std::optional(*found);
}

CredCache::CredCache(ProcessReader& reader) : CredCache(reader, ReadCred) {}

CredCache::CredCache(ProcessReader& reader, Source source) : reader_(reader), source_(std::move(source)) {}

CredPtr CredCache::Find(Sender sender, Need need, Clock::time_point now) {
  const auto [uid, gid, thread] = sender;
  const auto found = entries_.find(thread);
  if (found != entries_.end() && found->second.cred->uid == uid && found->second.cred->gid == gid) {
    const auto& [cred, read_at] = found->second;
    const bool holds = now - read_at < kTimeToLive && (need == Need::kProcess || !cred->privileges);
    if (holds || need == Need::kNothing || thread == 0) return cred;
  }
  if (thread == 0) return Keep(thread, UnseenCred(uid, gid), now);
  const client::Cred plain{.uid = uid, .gid = gid, .process = thread, .thread = thread};
  if (uid == 0 && IsMainThread(thread)) return Keep(thread, plain, now);
  return need == Need::kNothing ? std::make_shared<const client::Cred>(plain) : nullptr;
}

Task<CredPtr> CredCache::Read(Sender sender) {
  const auto read = [source = source_, sender] { return source(sender.uid, sender.gid, sender.thread); };
  const client::Cred plain{.uid = sender.uid, .gid = sender.gid, .process = sender.thread, .thread = sender.thread};
  client::Cred cred = co_await reader_.Ask(plain, read, kReadCredWithin);
  co_return Keep(sender.thread, std::move(cred), Clock::now());
}

Task<CredPtr> CredCache::Renew(client::Cred refused) {
  if (refused.uid == 0 || refused.thread == 0) co_return nullptr;
  const auto read = [source = source_, refused] { return source(refused.uid, refused.gid, refused.thread); };
  client::Cred cred = co_await reader_.Ask(refused, read);
  const client::Privileges& now_has = PrivilegesOf(cred);
  // If the thread now has a different uid (`unseen`), its id has been reused by another process, so ignore it.
  if (now_has.unseen || (cred.groups == refused.groups && now_has == PrivilegesOf(refused))) co_return nullptr;
  co_return Keep(refused.thread, std::move(cred), Clock::now());
}

CredPtr CredCache::Keep(uint32_t thread, client::Cred cred, Clock::time_point now) {
  if (entries_.size() >= kMaxEntries && !entries_.contains(thread)) Shrink(now);
  auto kept = std::make_shared<const client::Cred>(std::move(cred));
  entries_[thread] = {kept, now};
  return kept;
}

void CredCache::Shrink(Clock::time_point now) {
  std::erase_if(entries_, [&](const auto& item) { return now - item.second.read_at >= kTimeToLive; });
  if (entries_.size() >= kMaxEntries) entries_.clear();
}

}  // namespace shoal::fuse
