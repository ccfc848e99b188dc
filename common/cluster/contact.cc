#include "common/cluster/contact.h"

#include "common/base/limits.h"

namespace shoal {

Status ExpectMetaserver(const Connection& connection) {
  if (connection.peer_role() != pb::ROLE_CHUNKSERVER) return {};
  return Fail(ErrorCode::kBadMessage,
              "what answers at " + connection.peer() + " is a chunkserver, not the metaserver: check the port");
}

Error TwoClusters(const std::string& one, const Address& at, const std::string& other, const Address& other_at) {
  return {ErrorCode::kWrongCluster, "two clusters have this key, so neither is used: cluster " + one + " at " +
                                        at.ToString() + ", and cluster " + other + " at " + other_at.ToString()};
}

bool IsUnknownHost(const Error& error) { return error.reason == ErrorReason::kUnknownHost; }

bool MayBeFirewall(ErrorReason reason) { return reason == ErrorReason::kNoAnswer || reason == ErrorReason::kNoRoute; }

bool IsEveryAddress(std::string_view host) { return host == "::" || host == "0.0.0.0"; }

std::string OpeningOf(std::string_view port) {
  const std::string number(port);
  const std::string rule = "insert rule inet filter input tcp dport " + number + " accept";
  // Unlike `echo >>`, sed ends an unfinished last line first. A broken file would leave the next boot without a
  // firewall.
  return "nft " + rule + " && sed -i '$a " + rule + "' /etc/nftables.conf (with ufw: ufw allow " + number +
         "/tcp; with firewalld: firewall-cmd --permanent --add-port=" + number + "/tcp && firewall-cmd --reload)";
}

std::string NextAfter(const Error& error, const Address& address, bool installed) {
  const bool here = IsLoopback(address.host);
  const std::string port = std::to_string(address.port), usual = std::to_string(kMetaPort);
  const ErrorReason reason = error.reason;
  constexpr char kIfMoved[] = "; if it has a new address, put that into the 'meta' lines of the key file";
  if (error.code == ErrorCode::kWrongCluster)
    return "look at each with 'shoal status --meta HOST:PORT', and stop the metaserver that has not your files";
  if (error.code == ErrorCode::kAuthFailed) {
    if (!installed) return "use the key file of that cluster: --key FILE";
    return "if that is your cluster's metaserver, install its key: ssh " + (here ? "HOST" : address.host) +
           " cat /etc/shoal/cluster.key | shoal key install --replace";
  }
  if (error.code == ErrorCode::kOldIncarnation) return "give the restored metaserver's address: --meta HOST[:PORT]";
  if (reason == ErrorReason::kOtherWireVersion) return "install the same release on both machines";
  if (error.code == ErrorCode::kNotSupported) return "compare the OpenSSL settings of both machines";
  if (error.code == ErrorCode::kNotReady || reason == ErrorReason::kNotPrimary) return "shoal meta standby status";
  // Something answers there, but not in Shoal's protocol. It may be the metaserver's HTTP port.
  if (error.code == ErrorCode::kBadMessage || reason == ErrorReason::kNotShoal || reason == ErrorReason::kClosedByPeer)
    return "give the metaserver's address: --meta HOST[:PORT]; its port is " + usual + " if no other was set";
  if (reason == ErrorReason::kUnknownHost || reason == ErrorReason::kNoNameService)
    return "check the name, or give an address: --meta HOST[:PORT]";
  if (!here && MayBeFirewall(reason))
    return "check that " + address.host + " is running, and open the port there: " + OpeningOf(port) + kIfMoved;
  if (!here && reason == ErrorReason::kConnectionRefused) {
    return "on " + address.host +
           ": systemctl start shoal-metaserver; if it runs, it takes connections from other "
           "machines when /etc/shoal/metaserver.conf says listen = [::]:" +
           port + kIfMoved;
  }
  return "start the metaserver (systemctl start shoal-metaserver), or give its address: --meta HOST:PORT";
}

}  // namespace shoal
