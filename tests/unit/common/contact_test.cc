#include "common/cluster/contact.h"

#include <gtest/gtest.h>

namespace shoal {
namespace {

TEST(Contact, SaysWhatToTypeWhere) {
  const Address far{"m1", 7600}, here{"127.0.0.1", 7700};
  const auto next = [&](ErrorCode code, const char* message, const Address& address, bool installed = true) {
    return NextAfter({code, message}, address, installed);
  };
  EXPECT_EQ(next(ErrorCode::kAuthFailed, "", far),
            "install the key of that cluster: ssh m1 cat /etc/shoal/cluster.key | shoal key install --replace");
  EXPECT_EQ(next(ErrorCode::kAuthFailed, "", far, false), "use the key file of that cluster: --key FILE");
  EXPECT_EQ(next(ErrorCode::kUnavailable, "cannot connect to m1:7600: no answer in time", far),
            "check that m1 is running, and open the port there: nft insert rule inet filter input tcp dport 7600 "
            "accept (with ufw: ufw allow 7600/tcp)");
  EXPECT_EQ(next(ErrorCode::kUnavailable, "cannot connect to m1:7600: Connection refused", far),
            "on m1: systemctl start shoal-metaserver; if it runs, it takes connections from other machines when "
            "/etc/shoal/metaserver.conf says listen = [::]:7600");
  EXPECT_EQ(next(ErrorCode::kUnavailable, "cannot connect to m1:7600: Host not found (authoritative)", far),
            "check the name, or give an address: --meta HOST[:PORT]");
  for (const char* why : {"what answers at 127.0.0.1:7700 is no server of Shoal: check the address and the port",
                          "the connection to 127.0.0.1:7700 was lost: the other end closed the connection"}) {
    EXPECT_EQ(next(ErrorCode::kUnavailable, why, here),
              "give the metaserver's address: --meta HOST[:PORT]; its port is 7600 if no other was set");
  }
  for (const char* why : {"no answer in time", "Connection refused"}) {
    EXPECT_EQ(next(ErrorCode::kUnavailable, why, here),
              "start the metaserver (systemctl start shoal-metaserver), or give its address: --meta HOST:PORT");
  }
}

}  // namespace
}  // namespace shoal
