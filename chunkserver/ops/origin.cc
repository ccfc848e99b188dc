#include "chunkserver/ops/origin.h"

#include "common/base/checksum.h"

namespace shoal {

Requester RequesterOf(const Connection& connection, const pb::Origin& origin) {
  const pb::ClientRights* rights = connection.rights();
  if (!rights && connection.peer_role() == pb::ROLE_CHUNKSERVER)
    return {origin.key(), origin.machine(), origin.client()};
  if (!rights && connection.peer_role() == pb::ROLE_METASERVER) return {};
  // A client is identified by its instance id and user. The oldest releases send no such id, so hash its name too.
  return {1 + uint64_t{rights ? rights->serial() : 0}, Checksum(connection.peer_host()),
          Checksum(connection.peer_name(), Checksum(connection.peer_instance(), origin.user()))};
}

pb::Origin OriginOf(const Requester& requester) {
  pb::Origin origin;
  origin.set_key(requester.key);
  origin.set_machine(requester.machine);
  origin.set_client(requester.client);
  return origin;
}

}  // namespace shoal
