#include "metaserver/standby/member_file.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/checksum.h"
#include "common/base/printable.h"
#include "common/proto/standby.pb.h"

namespace shoal::meta::standby {
namespace {

constexpr const char* kMemberName = "member";

std::string MemberPath(const std::string& data) { return MemberDirectory(data) + "/" + kMemberName; }

std::string WithChecksum(std::string_view message) {
  const uint64_t sum = Checksum(message);
  return std::string(reinterpret_cast<const char*>(&sum), sizeof sum).append(message);
}

}  // namespace

bool IsMember(Files& files, const std::string& data) {
  const Result<bool> there = files.Exists(MemberPath(data));
  return there ? *there : files.Exists(MemberDirectory(data)).value_or(false);
}

Status ExpectNoMember(Files& files, const std::string& data) {
  if (!IsMember(files, data)) return {};
  return Fail(ErrorCode::kNotPermitted,
              fmt::format("{} belongs to one of several metaservers, which must stay equal. If only this one is "
                          "damaged, {}. If all are, start them and run 'shoal meta standby disable' first",
                          data, HowToJoinAgain(data)));
}

Result<pb::MemberFile> LoadMember(Files& files, const std::string& data) {
  TRY_ASSIGN(const std::string bytes, ReadSmallFile(files, MemberPath(data)));
  const std::string message = bytes.substr(std::min(bytes.size(), sizeof(uint64_t)));
  pb::MemberFile member;
  if (WithChecksum(message) == bytes && member.ParseFromString(message)) return member;
  return Fail(ErrorCode::kCorrupt, fmt::format("{} is damaged: {}", MemberPath(data), HowToJoinAgain(data)));
}

bool WasRemoved(const pb::MemberFile& member) {
  return std::ranges::count(member.record().members(), member.id(), &pb::MemberRecord::id) == 0;
}

Status SaveMember(Files& files, const std::string& data, const pb::MemberFile& member) {
  TRY(MakeDirectories(files, MemberDirectory(data)));
  return ReplaceFile(files, MemberDirectory(data), kMemberName, WithChecksum(member.SerializeAsString()));
}

Status DeleteMember(Files& files, const std::string& data) {
  if (IsMember(files, data)) {  // delete the member file first, as a log without it is harmless
    TRY(files.Unlink(MemberPath(data)));
    TRY(files.SyncDirectory(MemberDirectory(data)));
  }
  TRY(RemoveTree(files, MemberDirectory(data)));
  return files.SyncDirectory(data);
}

std::string HowToJoinAgain(const std::string& data) {
  return fmt::format(
      "move its metadata aside (shoal meta set-aside --dir {}) and start the metaserver, which then joins the others",
      Quoted(data));
}

}  // namespace shoal::meta::standby
