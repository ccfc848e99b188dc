// DATA/standby/member: who a member is, and what it must not forget (docs/internals/formats.md). Any thread; the calls
// block.
#pragma once

#include <string>

#include "common/base/result.h"
#include "common/os/files.h"

namespace shoal::pb {
class MemberFile;
}

namespace shoal::meta::standby {

// Of that file and the log. `data`: the metaserver's data directory.
inline std::string MemberDirectory(const std::string& data) { return data + "/standby"; }

// Whether the directory is that of one of several metaservers; also if that can't be found out.
bool IsMember(Files& files, const std::string& data);
// kNotPermitted for such a one: its metadata is changed by its primary alone.
Status ExpectNoMember(Files& files, const std::string& data);

Result<pb::MemberFile> LoadMember(Files& files, const std::string& data);
// The newest record that it knows lacks it.
bool WasRemoved(const pb::MemberFile& member);
// Durable when it returns.
Status SaveMember(Files& files, const std::string& data, const pb::MemberFile& member);
// Makes the directory that of a metaserver without standbys, durably.
Status DeleteMember(Files& files, const std::string& data);

// The end of an error's message.
std::string HowToJoinAgain(const std::string& data);

}  // namespace shoal::meta::standby
