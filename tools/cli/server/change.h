// CHANGE_SERVER, for the commands that say something of one chunkserver.
#pragma once

#include <functional>
#include <string>

#include "common/proto/servers.pb.h"
#include "tools/cli/meta/connection.h"

namespace shoal::cli {

// Asks for the change and answers with what `answer` makes of it, or with the error. Gives the exit status.
int ChangeServer(const Command& command, const ClientSettings& settings, const pb::ChangeServerRequest& request,
                 const std::function<int(const pb::ChangeServerResponse&)>& answer);

}  // namespace shoal::cli
