#include "tools/cli/server/change.h"

namespace shoal::cli {

int ChangeServer(const Command& command, const ClientSettings& settings, const pb::ChangeServerRequest& request,
                 const std::function<int(const pb::ChangeServerResponse&)>& answer) {
  auto metaserver = MetaConnection::Connect(settings, command.verb());
  if (!metaserver) return command.Fail(metaserver.error());
  auto changed = (*metaserver)->Call<pb::ChangeServerResponse>(pb::CHANGE_SERVER, request);
  if (!changed) return command.Fail(changed.error(), "shoal servers");
  return answer(*changed);
}

}  // namespace shoal::cli
