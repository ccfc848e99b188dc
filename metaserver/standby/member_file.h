// The file DATA/standby/member: the identity and durable state of a metaserver in a group with standbys
// (docs/internals/formats.md). Any thread; the calls block.
#pragma once

#include <string>

#include "common/base/result.h"
#include "common/os/files.h"

namespace shoal::pb {
class MemberFile;
}

namespace shoal::meta::standby {

// Returns the directory of the member file and the replication log. `data`: the metaserver's data directory.
inline std::string MemberDirectory(const std::string& data) { return data + "/standby"; }

// Returns whether `data` belongs to a metaserver in a group with standbys. If the member file can't be checked, returns
// whether its directory exists.
bool IsMember(Files& files, const std::string& data);
// Fails with kNotPermitted if `data` belongs to a group with standbys, whose metadata only the primary may change.
Status ExpectNoMember(Files& files, const std::string& data);

Result<pb::MemberFile> LoadMember(Files& files, const std::string& data);
// Returns whether the newest leadership record in the member file no longer lists this metaserver.
bool WasRemoved(const pb::MemberFile& member);
// Writes the member file durably.
Status SaveMember(Files& files, const std::string& data, const pb::MemberFile& member);
// Durably deletes the member file and the log, so that the directory is that of a metaserver without standbys.
Status DeleteMember(Files& files, const std::string& data);

// Returns advice on how to rejoin the other metaservers, to be appended to an error message.
std::string HowToJoinAgain(const std::string& data);

}  // namespace shoal::meta::standby
